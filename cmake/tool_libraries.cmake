# What the tools and their tests need beyond perdure's parts. The library's headers need none of it.
find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS json program_options)
find_package(ICU REQUIRED COMPONENTS uc)
set(perdure_text_libraries Boost::json ICU::uc)
