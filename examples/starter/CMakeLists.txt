# Install perdure, copy this directory, and run:
#
#   cmake -B build -G Ninja && cmake --build build && ctest --test-dir build
cmake_minimum_required(VERSION 4.4)
project(starter LANGUAGES CXX)

# Otherwise CMake passes -fmodules-ts, and GCC then silently ignores precompiled headers.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

find_package(perdure 0.9 REQUIRED COMPONENTS durable replicated)

# The compiled targets build perdure's engines once, so an edit compiles only your own code.
# Precompile only headers that a program uses and that you never edit. A broad list makes GCC slower.
set(common_headers <boost/asio/co_spawn.hpp> <boost/asio/io_context.hpp> <boost/asio/steady_timer.hpp> <iostream>)

add_executable(durable durable.cpp)
target_link_libraries(durable PRIVATE perdure::compiled_durable)
target_precompile_headers(durable PRIVATE <perdure/durable.hpp> ${common_headers})

add_executable(replicated replicated.cpp)
target_link_libraries(replicated PRIVATE perdure::compiled_replicated)
target_precompile_headers(replicated PRIVATE <perdure/replicated.hpp> ${common_headers})

enable_testing()
add_executable(counter_test counter_test.cpp)
target_link_libraries(counter_test PRIVATE perdure::compiled_durable)
target_precompile_headers(counter_test REUSE_FROM durable)
add_test(NAME counter COMMAND counter_test --open ${PROJECT_SOURCE_DIR}/previous_release)
