add_subdirectory(batch)
add_subdirectory(store)

# The two services are projects that users copy, so our warnings and tests are added from outside.
add_subdirectory(orders) # tests/system/orders has its tests.
target_link_libraries(orders PRIVATE perdure_develop)
perdure_use_common_headers(orders)

# Only where gRPC is installed, which grpc/run.sh does.
find_program(GRPC_PLUGIN grpc_cpp_plugin)
if(NOT PERDURE_HAS_PROTOBUF OR NOT GRPC_PLUGIN OR PERDURE_SANITIZER OR NOT EXISTS /usr/lib/python3/dist-packages/grpc)
  return()
endif()
find_package(PkgConfig QUIET)
if(NOT PKG_CONFIG_FOUND OR NOT EXISTS /usr/include/grpcpp/grpcpp.h) # Asking pkg-config for gRPC takes half a minute.
  return()
endif()

add_subdirectory(grpc)
target_link_libraries(grpc_server PRIVATE perdure_develop)
perdure_use_common_headers(grpc_server)
# gRPC's flags define macros that the precompiled headers lack.
set_target_properties(grpc_server PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
# Debian's own Python has Debian's modules.
add_test(NAME example/3_advanced/grpc COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/grpc/client.py $<TARGET_FILE:grpc_server>
  $<TARGET_FILE:perdure-ctl>)
set_tests_properties(example/3_advanced/grpc PROPERTIES LABELS "example;services" TIMEOUT 300
  ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_BINARY_DIR}/grpc)
