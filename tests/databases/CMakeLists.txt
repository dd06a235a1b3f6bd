# States in SQLite and RocksDB. The tests with the label `system` run in tests/full.sh.
if(NOT durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS OR NOT durable_rocksdb IN_LIST PERDURE_OPTIONAL_PARTS)
  return()
endif()

perdure_test(sqlite.cpp PARTS durable_sqlite LABELS core extended)
perdure_test(connections.cpp PARTS durable_sqlite LABELS core extended)
perdure_test(equal_rows.cpp PARTS durable_sqlite LABELS core extended)
perdure_test(rocksdb.cpp PARTS durable_rocksdb LABELS core extended)
perdure_test(adoption_and_copies.cpp PARTS backup replicated standby durable_sqlite durable_rocksdb wal_aes_gcm LABELS system)

add_library(test_databases_ledger OBJECT ledger.cpp)
perdure_link(test_databases_ledger PARTS replicated durable_sqlite durable_rocksdb)
perdure_use_common_headers(test_databases_ledger)

find_package(Python3 REQUIRED COMPONENTS Interpreter)
perdure_program(test_databases_member SOURCES member.cpp PARTS replicated LINK test_databases_ledger)
foreach(database IN ITEMS sqlite rocksdb)
  add_test(NAME databases/kills_${database}
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/kills.py $<TARGET_FILE:test_databases_member> ${database})
  set_tests_properties(databases/kills_${database} PROPERTIES LABELS system TIMEOUT 900)
endforeach()

if(PERDURE_RUNS_PROGRAMS)
  perdure_program(test_databases_power_cuts SOURCES power_cuts.cpp PARTS replicated simulation LINK test_databases_ledger)
  foreach(mode IN ITEMS alone group no-sync)
    add_test(NAME databases/power_cuts_${mode} COMMAND test_databases_power_cuts ${mode})
    set_tests_properties(databases/power_cuts_${mode} PROPERTIES LABELS system TIMEOUT 900)
  endforeach()
endif()
