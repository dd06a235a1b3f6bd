# Install perdure and gRPC, copy this directory, and run: cmake -B build -G Ninja && cmake --build build
cmake_minimum_required(VERSION 4.4)
project(stock LANGUAGES CXX)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # The scan takes time, and defeats ccache and precompiled headers.

if(NOT TARGET perdure::perdure) # An enclosing project may have it already.
  find_package(perdure 0.9 REQUIRED COMPONENTS backup replicated snapshot_protobuf)
endif()
find_package(PkgConfig REQUIRED)
pkg_check_modules(GRPC REQUIRED IMPORTED_TARGET grpc++ protobuf)
find_program(PROTOC protoc REQUIRED)
find_program(GRPC_PLUGIN grpc_cpp_plugin REQUIRED)

set(generated stock.pb.cc stock.pb.h stock.grpc.pb.cc stock.grpc.pb.h stock_pb2.py)
add_custom_command(OUTPUT ${generated} DEPENDS stock.proto VERBATIM
  COMMAND ${PROTOC} -I${PROJECT_SOURCE_DIR} --cpp_out=. --python_out=. --grpc_out=. --plugin=protoc-gen-grpc=${GRPC_PLUGIN} stock.proto)
add_library(grpc_messages STATIC ${generated})
target_compile_features(grpc_messages PUBLIC cxx_std_23)
target_include_directories(grpc_messages SYSTEM PUBLIC ${PROJECT_BINARY_DIR})
target_link_libraries(grpc_messages PUBLIC PkgConfig::GRPC)
# Debian 12's Abseil includes <ciso646>, against which GCC 16 has a #warning.
target_compile_options(grpc_messages PUBLIC $<$<CXX_COMPILER_ID:GNU>:-Wno-cpp>)

add_executable(grpc_server server.cpp)
target_link_libraries(grpc_server PRIVATE grpc_messages perdure::compiled_backup perdure::compiled_replicated perdure::snapshot_protobuf)

configure_file(stock.py stock.py COPYONLY) # The client imports stock_pb2.py from its own directory.
