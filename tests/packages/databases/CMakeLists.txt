# A user's project with both databases, against the installed package.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)
find_package(perdure REQUIRED COMPONENTS durable_sqlite durable_rocksdb)
add_executable(consumer main.cpp)
target_link_libraries(consumer PRIVATE perdure::durable_sqlite perdure::durable_rocksdb)
