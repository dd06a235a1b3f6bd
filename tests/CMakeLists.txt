# A test is one source file that mirrors a header: tests/<part>/<header>.cpp.
#
#   perdure_test(<source> PARTS <parts> [LABELS <labels>] [LINK <targets>] [ALONE])
#
# Each file is a target, test_<part>_<header>, for work on that file. A run of many tests takes them from a few shared programs instead,
# because a file costs less to compile than the templates that it has in common with others.
# ALONE keeps a file out of these programs. Use it if the file adds to another namespace, replaces a function, or needs its own flags.
# Labels: core (no Asio), asio, sim, format, threads (runs under ThreadSanitizer), search (it draws seeds),
# address (CI runs it under AddressSanitizer too: the search, and the tests of lifetimes),
# extended (CI runs it, but a plain tests/run.sh does not; all files of test_groups, test_entities and test_cores have this label).
# support/run.py lists those that tests/run.sh leaves out. One is `large`, for files that take long to compile or that wait for sockets.
find_package(Catch2 3 CONFIG QUIET)
if(NOT Catch2_FOUND)
  find_package(Catch2 2.13.5 CONFIG REQUIRED)
endif()

add_library(perdure_test_main STATIC support/main.cpp)
target_link_libraries(perdure_test_main PUBLIC Catch2::Catch2 PRIVATE perdure_develop)
target_compile_definitions(perdure_test_main PRIVATE PERDURE_TEST_DATA="${CMAKE_CURRENT_SOURCE_DIR}/data")
# An unexpected exception fails and ends its test case. That saves a try block in every assertion.
target_compile_definitions(perdure_test_main PUBLIC CATCH_CONFIG_FAST_COMPILE)
# TEST_CASE uses __COUNTER__, which Clang 22 reports under -Wpedantic. Catch2 3.16 silences the warning itself.
if(Catch2_VERSION VERSION_LESS 3.16 AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 22)
  target_compile_options(perdure_test_main PUBLIC -Wno-c2y-extensions)
endif()
# Some of what benchmarks and tools are made of is tested, or tests with it.
target_include_directories(perdure_test_main PUBLIC
  ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/benchmarks)

# perdure_share_program(<name> <folders>): the tests of these folders compile as one source file, and link into test_<name>.
# The folder large_X stands for the files of X with the label `large`.
function(perdure_share_program name)
  set(target test_${name})
  set(file ${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp)
  add_custom_command(OUTPUT ${file} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DOUTPUT=${file} "-DSOURCES=$<JOIN:$<TARGET_PROPERTY:${target},PERDURE_TESTS>,$<COMMA>>"
      -P ${CMAKE_CURRENT_SOURCE_DIR}/support/together.cmake
    DEPENDS support/together.cmake "$<TARGET_PROPERTY:${target},PERDURE_TESTS>")
  perdure_program(${target} SOURCES ${file} LINK perdure_test_main)
  # As part of the program, the command would wait for the libraries, and the longest compilations would start last.
  add_custom_target(${target}_source DEPENDS ${file})
  add_dependencies(${target} ${target}_source)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # Templates of headers for types of a source file: there is only one.
    target_compile_options(${target} PRIVATE -Wno-subobject-linkage)
  endif()
  foreach(folder IN LISTS ARGN)
    set(perdure_program_of_${folder} ${target} PARENT_SCOPE)
  endforeach()
endfunction()

# Ninja starts them in this order, so the slowest comes first.
perdure_share_program(groups replicated sharded backup standby transaction workflow evidence)
perdure_share_program(entities entities)
perdure_share_program(storage wal snapshot durable headers)
perdure_share_program(search search)
perdure_share_program(loop world simulation detector retry metrics)
perdure_share_program(availability availability)
perdure_share_program(keys bytes core ring placement repair)
perdure_share_program(cores cores)
perdure_share_program(programs programs)
if(PERDURE_SANITIZER STREQUAL "address") # CI then compiles only the files that it runs.
  perdure_share_program(lifetimes lifetimes)
endif()
perdure_share_program(large_groups large_replicated large_backup large_standby large_transaction large_workflow large_evidence large_durable)
perdure_share_program(large_others large_wal large_snapshot large_world large_simulation large_detector large_availability large_ring)

function(perdure_test source)
  cmake_parse_arguments(arg "ALONE" "" "PARTS;LABELS;LINK" ${ARGN})
  file(RELATIVE_PATH name ${PROJECT_SOURCE_DIR}/tests ${CMAKE_CURRENT_SOURCE_DIR}/${source})
  string(REGEX REPLACE "\\.cpp$" "" name ${name})
  string(REGEX REPLACE "/.*" "" folder ${name})
  string(REPLACE "/" "_" target test_${name})
  if(PERDURE_SANITIZER STREQUAL "thread" AND NOT "threads" IN_LIST arg_LABELS)
    return()
  endif()
  # Pure arithmetic has little for the address sanitizer and takes long to build with it; tests/full.sh does.
  if(PERDURE_SANITIZER STREQUAL "address" AND folder MATCHES "^(availability|placement|ring)$" AND NOT PERDURE_SANITIZE_ALL)
    return()
  endif()
  perdure_program(${target} SOURCES ${source} PARTS ${arg_PARTS} LINK perdure_test_main ${arg_LINK})
  if("address" IN_LIST arg_LABELS AND PERDURE_SANITIZER STREQUAL "address" AND NOT folder STREQUAL "search")
    set(folder lifetimes)
  elseif("large" IN_LIST arg_LABELS)
    set(folder large_${folder})
  elseif(name MATCHES "_core(_|$)") # Only these tests include private cores, so a change in one rebuilds a small program.
    set(folder cores)
  endif()
  set(program ${perdure_program_of_${folder}})
  if(arg_ALONE OR NOT program)
    set(program ${target})
  else()
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
    set_property(TARGET ${program} APPEND PROPERTY PERDURE_TESTS ${CMAKE_CURRENT_SOURCE_DIR}/${source})
    perdure_link(${program} PARTS ${arg_PARTS} LINK ${arg_LINK})
  endif()
  if(program MATCHES "^test_(groups|entities|cores)$")
    list(APPEND arg_LABELS extended)
  endif()
  add_test(NAME ${name} COMMAND ${program} --file ${name}.cpp)
  set_tests_properties(${name} PROPERTIES LABELS "${arg_LABELS}")
endfunction()

# Every folder with a CMakeLists.txt is a part's tests.
file(GLOB folders RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS */CMakeLists.txt)
foreach(folder IN LISTS folders)
  get_filename_component(folder ${folder} DIRECTORY)
  add_subdirectory(${folder})
endforeach()
