perdure_test(compiler_flags.cpp PARTS placement ring_ketama LABELS core format compiler ALONE)
if(TARGET test_placement_compiler_flags)
  target_sources(test_placement_compiler_flags PRIVATE owners_fast.cpp)
  set_source_files_properties(owners_fast.cpp PROPERTIES COMPILE_OPTIONS "-O3;-ffast-math" SKIP_PRECOMPILE_HEADERS ON)
endif()
perdure_test(load_report.cpp PARTS placement LABELS core)
perdure_test(loss.cpp PARTS placement availability LABELS core)
perdure_test(movement_plan.cpp PARTS placement LABELS core)
perdure_test(placement_codec.cpp PARTS placement LABELS core format)
perdure_test(placement_map.cpp PARTS placement LABELS core)
perdure_test(rebalance.cpp PARTS placement LABELS core)
perdure_test(replica_ring.cpp PARTS placement LABELS core)

# The mapping, implemented a second time in Python, must give the golden files.
find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND AND NOT PERDURE_SANITIZER)
  add_test(NAME placement/reference
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/reference.py ${PROJECT_SOURCE_DIR}/tests/data/placement)
  set_tests_properties(placement/reference PROPERTIES SKIP_RETURN_CODE 77 LABELS "core")
endif()

# What placement includes, all of it: no Boost, no Asio, no OpenSSL, whatever is installed here.
add_test(NAME placement/includes COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -M -I ${PROJECT_SOURCE_DIR}/include
  ${PROJECT_SOURCE_DIR}/include/perdure/placement.hpp)
set_tests_properties(placement/includes PROPERTIES LABELS "core"
  FAIL_REGULAR_EXPRESSION "/boost/|/asio|/openssl/" PASS_REGULAR_EXPRESSION "xxhash.h")
