perdure_test(backup.cpp PARTS backup standby simulation LABELS sim large)
perdure_test(restore.cpp PARTS backup standby simulation LABELS sim large)
perdure_test(encryption.cpp PARTS backup standby replicated simulation wal_aes_gcm snapshot_lz4 LABELS sim large)

# Real processes and a real S3 server. Namespaces stand in for other machines.
if(NOT PERDURE_SANITIZER AND CMAKE_SYSTEM_NAME STREQUAL Linux)
  perdure_program(test_backup_counter SOURCES services/counter.cpp PARTS snapshot_s3 backup standby replicated)
  add_test(NAME backup/services COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/services/locks.sh $<TARGET_FILE:test_backup_counter>)
  set_tests_properties(backup/services PROPERTIES LABELS "services" TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()
