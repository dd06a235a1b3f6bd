find_library(PERDURE_dqlite_LIBRARY dqlite)
if(durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS AND PERDURE_dqlite_LIBRARY)
  perdure_program(benchmark_databases SOURCES databases.cpp PARTS replicated durable_sqlite LINK perdure::compiled_replicated ${PERDURE_dqlite_LIBRARY})
  add_test(NAME benchmark/databases COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/databases/measure.py $<TARGET_FILE:benchmark_databases>
    --megabytes 2 20 --seconds 0.1 --turns 1)
  set_tests_properties(benchmark/databases PROPERTIES LABELS benchmark TIMEOUT 300)
else()
  message(STATUS "The benchmark 'databases' is left out, because it needs SQLite and dqlite; benchmarks/run.sh installs them")
endif()
