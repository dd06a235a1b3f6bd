# tests/system/store runs this program under faults, and tests/programs runs the same object file in the simulator.
add_library(store_object OBJECT main.cpp)
perdure_use_common_headers(store_object)
perdure_link(store_object PARTS sharded secret transaction)
perdure_program(store SOURCES $<TARGET_OBJECTS:store_object> PARTS sharded secret transaction)
