if(durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS)
  perdure_program(example_2_patterns_sqlite_bank SOURCES sqlite_bank.cpp PARTS standby durable_sqlite)
  add_test(NAME example/2_patterns/sqlite_bank
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sqlite_bank.sh $<TARGET_FILE:example_2_patterns_sqlite_bank> $<TARGET_FILE:perdure-ctl>)
  set_tests_properties(example/2_patterns/sqlite_bank PROPERTIES LABELS example TIMEOUT 300)
endif()
