# The programs of this folder in one executable, so that perdure's headers are compiled once.
#   -DPERDURE=<a checkout> -DPROGRAMS=<names> [-DENGINES=<the file that ../CMakeLists.txt writes>]
cmake_minimum_required(VERSION 4.4)
project(perdure_released_data LANGUAGES CXX)
if(ENGINES)
  include(${ENGINES})
endif()
add_subdirectory(${PERDURE} perdure)

# Each source gets its own namespace, after everything that the sources include.
foreach(name IN LISTS PROGRAMS)
  file(STRINGS ${name}.cpp lines REGEX "^#include ")
  list(APPEND includes ${lines})
  string(APPEND sources "namespace data_${name} {\n#include \"${name}.cpp\"\n}\n")
  file(STRINGS ${name}.cpp writes REGEX "^void write\\(")
  if(writes)
    string(APPEND table "    {\"${name}\", {data_${name}::write, data_${name}::read}},\n")
  else()
    string(APPEND table "    {\"${name}\", {nullptr, data_${name}::read}},\n")
  endif()
endforeach()
list(REMOVE_DUPLICATES includes)
list(JOIN includes "\n" includes)
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/programs.cpp
  "${includes}\n${sources}std::map<std::string, data_program> const data_programs{\n${table}};\n")

add_executable(data main.cpp ../earlier_clock.cpp ${CMAKE_CURRENT_BINARY_DIR}/programs.cpp)
target_include_directories(data PRIVATE .)
target_link_libraries(data PRIVATE
  perdure::perdure perdure::secret perdure::wal_lz4 perdure::wal_aes_gcm perdure::snapshot_lz4 perdure::snapshot_zstd
  perdure::durable_sqlite perdure::durable_rocksdb)
if(ENGINES)
  target_link_libraries(data PRIVATE perdure::compiled)
endif()
