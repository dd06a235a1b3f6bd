# README.md describes the search. Each run forks, so it needs POSIX.
if(WIN32)
  return()
endif()
set(packing simulation wal_lz4 wal_aes_gcm snapshot_lz4 snapshot_zstd)
perdure_test(log.cpp PARTS wal ${packing} LABELS sim)
perdure_test(durable.cpp PARTS durable ${packing} LABELS sim)

find_package(Python3 3.10 COMPONENTS Interpreter QUIET)
if(Python3_FOUND)
  add_test(NAME search/options COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/options.py)
  set_tests_properties(search/options PROPERTIES LABELS core)
endif()
