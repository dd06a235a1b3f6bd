# A test is one source file that mirrors a header: tests/<part>/<header>.cpp.
#
#   perdure_test(<source> PARTS <parts> [LABELS core|asio|sim|format|threads ...] [LINK <targets>] [ALONE] [LONG])
#
# What such files include takes longer to compile than what they say, so several of a folder make one program, test_<part>_<number>, of which
# each test runs its own file's cases. The script test_<part>_<header> beside the program does the same, and passes its arguments on.
# ALONE: test_<part>_<header> is a program, for files that add to namespaces of others, replace functions, or need flags of their own.
# LONG: the same for searches that run for minutes: they are optimised, and get more time.
# Labels choose what the sanitizer and the second compiler run: core (no Asio), asio, sim, threads (also under TSan).
find_package(Catch2 3 CONFIG QUIET)
if(NOT Catch2_FOUND)
  find_package(Catch2 2.13.5 CONFIG REQUIRED)
endif()

add_library(perdure_test_main STATIC support/main.cpp)
target_link_libraries(perdure_test_main PUBLIC Catch2::Catch2 PRIVATE perdure_develop)
target_compile_definitions(perdure_test_main PRIVATE PERDURE_TEST_DATA="${CMAKE_CURRENT_SOURCE_DIR}/data")
# An unexpected exception fails and ends its test case. That saves a try block in every assertion.
target_compile_definitions(perdure_test_main PUBLIC CATCH_CONFIG_FAST_COMPILE)
# Some of what benchmarks and tools are made of is tested, or tests with it.
target_include_directories(perdure_test_main PUBLIC
  ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/benchmarks)

function(perdure_test source)
  cmake_parse_arguments(arg "ALONE;LONG" "" "PARTS;LABELS;LINK" ${ARGN})
  file(RELATIVE_PATH name ${PROJECT_SOURCE_DIR}/tests ${CMAKE_CURRENT_SOURCE_DIR}/${source})
  string(REGEX REPLACE "\\.cpp$" "" name ${name})
  string(REPLACE "/" "_" target test_${name})
  if(PERDURE_SANITIZER STREQUAL "thread" AND NOT "threads" IN_LIST arg_LABELS)
    return()
  endif()
  # Pure arithmetic has little for the address sanitizer and takes long to build with it; tests/full.sh does.
  if(PERDURE_SANITIZER STREQUAL "address" AND name MATCHES "^availability/" AND NOT PERDURE_SANITIZE_ALL)
    return()
  endif()
  if(PERDURE_QUICK AND NOT "core" IN_LIST arg_LABELS AND NOT "asio" IN_LIST arg_LABELS)
    return()
  endif()
  if(arg_LONG OR arg_ALONE)
    set(optimised "")
    if(arg_LONG)
      set(optimised OPTIMISED)
    endif()
    perdure_program(${target} ${optimised} SOURCES ${source} PARTS ${arg_PARTS} LINK perdure_test_main ${arg_LINK})
    add_test(NAME ${name} COMMAND ${target})
  else()
    perdure_shared_test_program(shared ${source})
    perdure_link(${shared} PARTS ${arg_PARTS} LINK ${arg_LINK})
    get_filename_component(file ${source} NAME_WE)
    add_test(NAME ${name} COMMAND ${shared} --filenames-as-tags "[#${file}]")
    file(GENERATE OUTPUT ${target} CONTENT "#!/bin/sh\nexec '$<TARGET_FILE:${shared}>' --filenames-as-tags '[#${file}]' \"$@\"\n"
      FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  endif()
  set_tests_properties(${name} PROPERTIES LABELS "${arg_LABELS}" TIMEOUT 300)
  if(arg_LONG)
    set_tests_properties(${name} PROPERTIES TIMEOUT 900 COST 100) # The dearest begin first, so that none runs alone at the end.
  endif()
endfunction()

# Adds a source file to the folder's last program that several share, or begins the next one.
function(perdure_shared_test_program result source)
  file(RELATIVE_PATH folder ${PROJECT_SOURCE_DIR}/tests ${CMAKE_CURRENT_SOURCE_DIR}/${source})
  string(REGEX REPLACE "/.*" "" folder ${folder})
  get_property(number GLOBAL PROPERTY PERDURE_SHARED_PROGRAMS_${folder})
  get_property(bytes GLOBAL PROPERTY PERDURE_SHARED_BYTES_${folder})
  file(SIZE ${CMAKE_CURRENT_SOURCE_DIR}/${source} size)
  math(EXPR bytes "0${bytes} + ${size}")
  if(NOT number OR bytes GREATER 240000)
    set(bytes ${size})
    math(EXPR number "0${number} + 1")
    set(target test_${folder}_${number})
    set(file ${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp)
    add_custom_command(OUTPUT ${file} VERBATIM
      COMMAND ${CMAKE_COMMAND} -DOUTPUT=${file} "-DSOURCES=$<JOIN:$<TARGET_PROPERTY:${target},PERDURE_TESTS>,$<COMMA>>"
        -P ${PROJECT_SOURCE_DIR}/tests/support/together.cmake
      DEPENDS ${PROJECT_SOURCE_DIR}/tests/support/together.cmake
        "$<TARGET_PROPERTY:${target},PERDURE_TESTS>")
    perdure_program(${target} SOURCES ${file} LINK perdure_test_main)
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
      # Templates of headers for types of a source file: there is only one.
      target_compile_options(${target} PRIVATE -Wno-subobject-linkage)
    endif()
  endif()
  set_property(GLOBAL PROPERTY PERDURE_SHARED_PROGRAMS_${folder} ${number})
  set_property(GLOBAL PROPERTY PERDURE_SHARED_BYTES_${folder} ${bytes})
  set_property(TARGET test_${folder}_${number} APPEND PROPERTY PERDURE_TESTS ${CMAKE_CURRENT_SOURCE_DIR}/${source})
  set(${result} test_${folder}_${number} PARENT_SCOPE)
endfunction()

# Every folder with a CMakeLists.txt is a part's tests.
file(GLOB folders RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS */CMakeLists.txt)
foreach(folder IN LISTS folders)
  get_filename_component(folder ${folder} DIRECTORY)
  add_subdirectory(${folder})
endforeach()
