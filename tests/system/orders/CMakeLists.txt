# The order example. The tests upgrade from orders_before, which differs only in its workflow.
perdure_program(orders_before PARTS detector replicated_tls snapshot_s3 standby workflow
  SOURCES ${PROJECT_SOURCE_DIR}/examples/3_advanced/orders/fulfil.cpp $<FILTER:$<TARGET_OBJECTS:orders>,EXCLUDE,fulfil>)
target_compile_definitions(orders_before PRIVATE FULFIL_VERSION=1)

set(programs $<TARGET_FILE:orders_before> $<TARGET_FILE:orders>)
add_test(NAME example/orders COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/books.py ${programs})
add_test(NAME example/orders_protocols COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/protocols.py $<TARGET_FILE:orders>)
add_test(NAME example/orders_kubernetes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/rolling_update.sh ${programs})
set_tests_properties(example/orders example/orders_protocols example/orders_kubernetes PROPERTIES LABELS "example" TIMEOUT 600 COST 60)
set_property(TEST example/orders example/orders_protocols APPEND PROPERTY LABELS orders) # CI runs these.
