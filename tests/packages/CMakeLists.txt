# What a user's project sees: each consumer below is a project of its own, built against an installed package that was
# moved after installing, and by add_subdirectory. consumer.sh does the same with the newest tools, and starter.sh follows the manual.
if(PERDURE_SANITIZER)
  return()
endif()

set(there ${CMAKE_CURRENT_BINARY_DIR})
add_test(NAME packages/install COMMAND ${CMAKE_COMMAND}
  -DSOURCE=${PROJECT_SOURCE_DIR} -DBINARY=${there} -DGENERATOR=${CMAKE_GENERATOR} -DMAKE=${CMAKE_MAKE_PROGRAM}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/install.cmake)
set_tests_properties(packages/install PROPERTIES LABELS packages FIXTURES_SETUP installed_package)

add_test(NAME packages/setup COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/setup.sh)
set_tests_properties(packages/setup PROPERTIES LABELS core)

set(launcher "")
if(CMAKE_CXX_COMPILER_LAUNCHER)
  list(GET CMAKE_CXX_COMPILER_LAUNCHER -1 launcher) # The cache itself, without its settings.
endif()

# perdure_consumer(<project> <way>: installed or subdirectory [OPTIONS <more cache entries>] [REFUSED <message>])
function(perdure_consumer project way)
  cmake_parse_arguments(arg "" "REFUSED" "OPTIONS" ${ARGN})
  set(name packages/${project}_${way})
  if(arg_REFUSED)
    set(name ${name}_refused)
  endif()
  set(options
    -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} -DCMAKE_CXX_COMPILER_LAUNCHER=${launcher}
    -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS_DEBUG=-O0 ${arg_OPTIONS})
  if(way STREQUAL "installed")
    list(APPEND options -DCMAKE_PREFIX_PATH=${there}/moved)
  else()
    list(APPEND options -DPERDURE_CHECKOUT=${PROJECT_SOURCE_DIR})
  endif()
  add_test(NAME ${name} COMMAND ${CMAKE_CTEST_COMMAND}
    --build-and-test ${CMAKE_CURRENT_SOURCE_DIR}/${project} ${there}/${project}_${way}${arg_REFUSED}
    --build-generator ${CMAKE_GENERATOR} --build-makeprogram ${CMAKE_MAKE_PROGRAM}
    --build-options ${options} --test-command consumer)
  set_tests_properties(${name} PROPERTIES LABELS packages FIXTURES_REQUIRED installed_package TIMEOUT 300)
  if(arg_REFUSED)
    set_tests_properties(${name} PROPERTIES PASS_REGULAR_EXPRESSION "${arg_REFUSED}")
  endif()
endfunction()

set(without_boost -DCMAKE_DISABLE_FIND_PACKAGE_Boost=ON)
foreach(way installed subdirectory)
  perdure_consumer(ring ${way} OPTIONS ${without_boost})
  perdure_consumer(everything ${way})
endforeach()
if(durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS AND durable_rocksdb IN_LIST PERDURE_OPTIONAL_PARTS)
  perdure_consumer(databases installed)
endif()
# Asking for a part whose dependency is missing says which part, and which dependency.
perdure_consumer(durable_state installed OPTIONS ${without_boost} REFUSED "The part core needs Boost::headers")

# For those who use no CMake: the directory include/perdure copied alone, and pkg-config.
add_test(NAME packages/copied COMMAND ${CMAKE_COMMAND}
  -DSOURCE=${PROJECT_SOURCE_DIR} -DBINARY=${there} -DCOMPILER=${CMAKE_CXX_COMPILER}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/copied.cmake)
set_tests_properties(packages/copied PROPERTIES LABELS packages FIXTURES_REQUIRED installed_package TIMEOUT 300)

# Configures only: COMPONENTS compiled, system headers, and the refusal of old tools.
add_test(NAME packages/configured COMMAND ${CMAKE_COMMAND}
  -DSOURCE=${PROJECT_SOURCE_DIR} -DBINARY=${there} -DCOMPILER=${CMAKE_CXX_COMPILER} -DGENERATOR=${CMAKE_GENERATOR} -DMAKE=${CMAKE_MAKE_PROGRAM}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/configured.cmake)
set_tests_properties(packages/configured PROPERTIES LABELS packages FIXTURES_REQUIRED installed_package TIMEOUT 300)

add_test(NAME packages/tools COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools.sh ${there}/tools
  -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} -DCMAKE_CXX_COMPILER_LAUNCHER=${launcher})
set_tests_properties(packages/tools PROPERTIES LABELS packages TIMEOUT 900)

# Each of these must configure without the tests, whose functions and libraries are missing then.
foreach(part IN ITEMS examples tools benchmarks)
  string(TOUPPER ${part} option)
  add_test(NAME packages/only_${part} COMMAND ${CMAKE_COMMAND} -S ${PROJECT_SOURCE_DIR} -B ${there}/only_${part} -G ${CMAKE_GENERATOR}
    -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} "-DCMAKE_PREFIX_PATH=${CMAKE_PREFIX_PATH}" -DPERDURE_BUILD_${option}=ON)
  set_tests_properties(packages/only_${part} PROPERTIES LABELS "packages;tools" TIMEOUT 300)
endforeach()
