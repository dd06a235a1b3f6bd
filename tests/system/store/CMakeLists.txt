# The example store, with real clients, while its nodes fail and are upgraded.
perdure_program(store_before SOURCES ${PROJECT_SOURCE_DIR}/examples/3_advanced/store/main.cpp PARTS sharded transaction)
target_compile_definitions(store_before PRIVATE STORE_VERSION=1)
perdure_program(store_watch SOURCES watch.cpp PARTS simulation)
target_include_directories(store_watch PRIVATE ${PROJECT_SOURCE_DIR})
add_test(NAME system/store COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/store.sh
  $<TARGET_FILE:store> $<TARGET_FILE:store_watch> $<TARGET_FILE:store_before>)
set_tests_properties(system/store PROPERTIES LABELS "system" TIMEOUT 400
  SKIP_RETURN_CODE 3) # The clients cannot be installed here.

add_test(NAME example/store_clients COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/clients.py $<TARGET_FILE:store>)
set_tests_properties(example/store_clients PROPERTIES LABELS "example" TIMEOUT 300)
set_tests_properties(system/store example/store_clients PROPERTIES RESOURCE_LOCK store_ports)
if(PERDURE_BUILD_TESTS) # It needs Catch2.
  perdure_test(replies.cpp PARTS core LABELS example ALONE)
endif()
