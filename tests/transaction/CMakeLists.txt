foreach(test commit_log prepared_state shared_log three_phase_commit)
  perdure_test(${test}.cpp PARTS transaction simulation LABELS core)
endforeach()
perdure_test(transactions.cpp PARTS transaction simulation LABELS sim)
perdure_test(group.cpp PARTS transaction simulation LABELS sim large)
perdure_test(paxos_commit.cpp PARTS transaction simulation LABELS core long)

# A real PostgreSQL.
if(NOT PERDURE_SANITIZER)
  perdure_program(test_transaction_postgresql SOURCES postgresql.cpp PARTS transaction transaction_postgresql LINK perdure_test_main)
  add_test(NAME transaction/postgresql
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/postgresql.sh $<TARGET_FILE:test_transaction_postgresql>)
  set_tests_properties(transaction/postgresql PROPERTIES LABELS "services" TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()
