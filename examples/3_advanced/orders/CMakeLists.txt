# Install perdure, copy this directory, and run: cmake -B build -G Ninja && cmake --build build
cmake_minimum_required(VERSION 4.4)
project(orders LANGUAGES CXX)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # The scan takes time, and defeats ccache and precompiled headers.

if(NOT TARGET perdure::perdure) # An enclosing project may have it already.
  find_package(perdure 0.9 REQUIRED COMPONENTS backup detector replicated_tls secret snapshot_s3 workflow)
endif()

add_executable(orders main.cpp fulfil.cpp http.cpp settings.cpp)
target_link_libraries(orders PRIVATE
  perdure::compiled_backup perdure::compiled_detector perdure::compiled_workflow perdure::replicated_tls perdure::compiled_secret perdure::snapshot_s3)
