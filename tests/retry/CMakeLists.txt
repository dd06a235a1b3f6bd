perdure_test(cores.cpp PARTS retry LABELS core)
perdure_test(retry.cpp PARTS retry simulation LABELS sim)

find_package(OpenSSL 3 QUIET)
if(OpenSSL_FOUND AND NOT PERDURE_SANITIZER)
  perdure_test(real_errors.cpp ALONE PARTS retry LABELS asio LINK OpenSSL::SSL OpenSSL::Crypto)
endif()

# Real servers that are killed meanwhile.
if(NOT PERDURE_SANITIZER)
  perdure_program(test_retry_services SOURCES services/services.cpp PARTS retry)
  add_test(NAME retry/services COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/services/services.sh $<TARGET_FILE:test_retry_services>)
  set_tests_properties(retry/services PROPERTIES LABELS "services" TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()
