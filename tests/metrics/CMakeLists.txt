perdure_test(metric_set.cpp PARTS world LABELS core)

# A real Prometheus scrapes a process that has every part.
find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND AND NOT PERDURE_SANITIZER)
  perdure_program(test_metrics_service SOURCES service.cpp PARTS sharded detector standby transaction workflow)
  add_test(NAME metrics/prometheus COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/prometheus.py $<TARGET_FILE:test_metrics_service>)
  set_tests_properties(metrics/prometheus PROPERTIES LABELS "services" TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()
