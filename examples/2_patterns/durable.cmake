perdure_example(durable_commands.cpp PARTS durable EXPECT "lamps: 10.*lamps: 7")
# Else it goes on from the last run.
add_test(NAME example/2_patterns/empty_warehouse COMMAND ${CMAKE_COMMAND} -E rm -rf warehouse WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set_tests_properties(example/2_patterns/empty_warehouse PROPERTIES LABELS example FIXTURES_SETUP empty_warehouse)
set_tests_properties(example/2_patterns/durable_commands PROPERTIES FIXTURES_REQUIRED empty_warehouse)
perdure_example(durable_simulated.cpp PARTS durable simulation
                EXPECT "seed [0-9]+: [0-9]+ deposits were acknowledged, the accounts hold [0-9]+.*each is there once.*was opened 6 times")
perdure_example(linearizability.cpp PARTS durable simulation
                EXPECT "not linearizable: nothing explains.*30 seeds, [0-9]+ operations, linearizable")
find_package(nlohmann_json CONFIG QUIET)
if(nlohmann_json_FOUND AND NOT CMAKE_PREFIX_PATH) # The system's headers must not mix with those of another toolchain.
  perdure_example(durable_host.cpp PARTS durable LINK nlohmann_json::nlohmann_json EXPECT "^position 1[^p]*position 2.*12,.theme")
endif()
