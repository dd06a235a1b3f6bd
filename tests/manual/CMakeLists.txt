# The code in the manual and the README compiles.
if(PERDURE_SANITIZER)
  return()
endif()
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(flags -idirafter ${PostgreSQL_INCLUDE_DIR})
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC takes the pages for headers, and would warn of their lambdas in coroutines. Collecting garbage takes long, and frees little.
  list(APPEND flags -Wno-subobject-linkage --param=ggc-min-heapsize=2097152)
endif()
add_test(NAME manual/fragments COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/fragments.py ${CMAKE_CXX_COMPILER} ${flags})
set_tests_properties(manual/fragments PROPERTIES LABELS compiler TIMEOUT 600)
