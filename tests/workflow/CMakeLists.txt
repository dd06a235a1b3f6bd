foreach(test workflow scenarios attempts own_state golden undos events money interruptions backlog operations)
  perdure_test(${test}.cpp PARTS workflow simulation LABELS sim)
endforeach()
perdure_test(upgrade.cpp PARTS workflow simulation LABELS sim large ALONE)
perdure_test(machines.cpp PARTS workflow simulation LABELS sim large)
perdure_test(work_pool.cpp PARTS workflow simulation LABELS sim large)
perdure_test(tokens.cpp PARTS workflow transaction detector LABELS asio large)

# Each wrong call causes one error.
find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND AND NOT MSVC)
  add_test(NAME workflow/refused COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/refused/check.py ${CMAKE_CXX_COMPILER})
  set_tests_properties(workflow/refused PROPERTIES LABELS compiler TIMEOUT 300)
endif()
