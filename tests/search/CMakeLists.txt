# README.md describes the search. Each run forks, so it needs POSIX.
if(WIN32)
  return()
endif()
set(packing simulation wal_lz4 wal_aes_gcm snapshot_lz4 snapshot_zstd)
perdure_test(log.cpp PARTS wal ${packing} LABELS sim search address)
perdure_test(durable.cpp PARTS durable ${packing} LABELS sim search address)
perdure_test(standby.cpp PARTS backup standby ${packing} LABELS sim search address)
perdure_test(group.cpp PARTS backup replicated standby ${packing} LABELS sim search address)
perdure_test(slow_links.cpp PARTS backup replicated standby ${packing} LABELS sim extended) # Its seeds are too slow for the label `search`.
perdure_test(database.cpp PARTS backup replicated standby ${packing} LABELS sim search address)
perdure_test(skips.cpp PARTS backup replicated standby simulation LABELS sim search address)
perdure_test(linearizability.cpp PARTS replicated ${packing} LABELS sim search address)
perdure_test(coordination.cpp PARTS replicated ${packing} LABELS sim search address)
perdure_test(sharded.cpp PARTS sharded simulation LABELS sim extended) # Its seeds are too slow for the label `search`.
perdure_test(sharded_backup.cpp PARTS sharded simulation wal_aes_gcm LABELS sim extended)
perdure_test(workflow.cpp PARTS workflow ${packing} LABELS sim search address)
perdure_test(transaction.cpp PARTS transaction ${packing} LABELS sim search address)

find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND)
  add_test(NAME search/options COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/options.py)
  set_tests_properties(search/options PROPERTIES LABELS core)
endif()
