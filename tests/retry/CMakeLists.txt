perdure_test(cores.cpp PARTS retry LABELS core)
perdure_test(retry.cpp PARTS retry simulation LABELS sim)

# Real servers that are killed meanwhile.
if(NOT PERDURE_SANITIZER)
  perdure_program(test_retry_services SOURCES services/services.cpp PARTS retry)
  add_test(NAME retry/services COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/services/services.sh $<TARGET_FILE:test_retry_services>)
  set_tests_properties(retry/services PROPERTIES LABELS "services" TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()
