# Only where gRPC is installed, which run.sh does.
find_program(PERDURE_GRPC_PLUGIN grpc_cpp_plugin)
if(NOT PERDURE_HAS_PROTOBUF OR NOT PERDURE_GRPC_PLUGIN OR PERDURE_SANITIZER OR NOT EXISTS /usr/lib/python3/dist-packages/grpc)
  return()
endif()
find_package(PkgConfig QUIET)
pkg_check_modules(PERDURE_GRPC QUIET IMPORTED_TARGET grpc++)
if(NOT PERDURE_GRPC_FOUND)
  return()
endif()

perdure_messages(grpc_messages stock GRPC ${PERDURE_GRPC_PLUGIN})
target_link_libraries(grpc_messages PUBLIC PkgConfig::PERDURE_GRPC)
perdure_program(grpc_server SOURCES server.cpp PARTS replicated snapshot_protobuf standby LINK grpc_messages)
# gRPC's flags define macros that the precompiled headers lack.
set_target_properties(grpc_server PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
# Debian's own Python has Debian's modules.
add_test(NAME example/3_advanced/grpc COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/client.py $<TARGET_FILE:grpc_server>
  $<TARGET_FILE:perdure-ctl>)
set_tests_properties(example/3_advanced/grpc PROPERTIES LABELS "example;services" TIMEOUT 300
  ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_BINARY_DIR})
