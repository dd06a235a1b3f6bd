# Ordinary programs in the simulator.
if(NOT PERDURE_RUNS_PROGRAMS)
  return()
endif()

add_library(test_programs_kernel OBJECT kernel.cpp)
perdure_link(test_programs_kernel PARTS simulation)
perdure_optimise(test_programs_kernel)

perdure_test(conformance.cpp PARTS simulation LINK test_programs_kernel LABELS programs)
perdure_test(process.cpp PARTS simulation LINK test_programs_kernel LABELS programs search)
perdure_test(planted.cpp PARTS simulation LINK test_programs_kernel LABELS programs)
perdure_test(s3.cpp PARTS simulation snapshot_s3 LINK test_programs_kernel LABELS programs ALONE)

# For boost_examples.sh.
perdure_program(test_programs_run_libraries SOURCES run_libraries.cpp PARTS simulation LINK test_programs_kernel OpenSSL::SSL)
set_target_properties(test_programs_run_libraries PROPERTIES EXCLUDE_FROM_ALL ON)

find_package(Python3 REQUIRED COMPONENTS Interpreter)
function(perdure_same_traces name program)
  add_test(NAME programs/${name} COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/same_traces.py $<TARGET_FILE:${program}> ${ARGN})
  set_tests_properties(programs/${name} PROPERTIES LABELS programs TIMEOUT 600)
endfunction()

perdure_program(test_programs_libraries SOURCES libraries.cpp PARTS simulation LINK test_programs_kernel PostgreSQL::PostgreSQL OpenSSL::SSL)
perdure_same_traces(libpq test_programs_libraries libpq)
perdure_same_traces(tls test_programs_libraries tls)

if(PERDURE_BUILD_EXAMPLES)
  # The example store as its own build has compiled it; only the name of main changes.
  add_custom_command(OUTPUT store_main.o VERBATIM
    COMMAND ${CMAKE_OBJCOPY} --redefine-sym main=store_main $<TARGET_OBJECTS:store_object> store_main.o
    DEPENDS store_object $<TARGET_OBJECTS:store_object>)
  perdure_program(test_programs_store SOURCES store.cpp ${CMAKE_CURRENT_BINARY_DIR}/store_main.o
    PARTS simulation sharded secret transaction LINK test_programs_kernel)
  perdure_same_traces(store test_programs_store)
endif()
