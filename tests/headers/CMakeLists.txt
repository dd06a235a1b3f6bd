perdure_test(timeouts.cpp PARTS durable LABELS asio)

# Two programs' worth of proof: every public header compiles alone, and an object file with all of them
# can be linked twice into one program.
if(PERDURE_SANITIZER)
  return()
endif()

file(GLOB_RECURSE headers RELATIVE ${PROJECT_SOURCE_DIR}/include CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/include/*.hpp)
list(FILTER headers EXCLUDE REGEX "/detail/|/(src|programs)\\.hpp$") # These two belong in one source file only.
if(NOT PERDURE_HAS_PROTOBUF)
  list(REMOVE_ITEM headers perdure/snapshot/protobuf.hpp)
endif()
foreach(database IN ITEMS sqlite rocksdb)
  if(NOT durable_${database} IN_LIST PERDURE_OPTIONAL_PARTS)
    list(REMOVE_ITEM headers perdure/durable/${database}.hpp)
  endif()
endforeach()

set(every "")
foreach(header IN LISTS headers)
  string(APPEND every "#include <${header}>\n")
endforeach()
file(CONFIGURE OUTPUT every_header.hpp CONTENT "${every}" @ONLY)
add_library(test_headers_every OBJECT two.cpp)
perdure_link(test_headers_every PARTS perdure ${PERDURE_OPTIONAL_PARTS} HEADER_ONLY)
target_include_directories(test_headers_every PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
perdure_program(test_headers_linked SOURCES one.cpp PARTS perdure ${PERDURE_OPTIONAL_PARTS} LINK test_headers_every HEADER_ONLY)
target_link_options(test_headers_linked PRIVATE $<TARGET_OBJECTS:test_headers_every>) # A second time.
add_test(NAME headers/linked COMMAND test_headers_linked)
set_tests_properties(headers/linked PROPERTIES LABELS headers)

# Everything else of ours has the engines compiled once; these have them from the headers, with each compiler.
foreach(part IN ITEMS detector wal snapshot durable standby)
  perdure_program(test_headers_only_${part} SOURCES ${PROJECT_SOURCE_DIR}/examples/1_tutorial/${part}.cpp PARTS ${part} HEADER_ONLY)
  file(MAKE_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/only_${part})
  add_test(NAME headers/only_${part} COMMAND test_headers_only_${part} WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/only_${part})
  set_tests_properties(headers/only_${part} PROPERTIES LABELS headers TIMEOUT 120 RESOURCE_LOCK example_1_tutorial_${part})
endforeach()

# One compiler is enough, and it checks only the syntax: the linked program compiles the headers for real.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT CMAKE_PREFIX_PATH AND NOT CMAKE_CROSSCOMPILING)
  list(JOIN headers "\n" alone)
  file(CONFIGURE OUTPUT headers.txt CONTENT "${alone}\n" @ONLY)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  add_test(NAME headers/alone COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/alone.py
    ${CMAKE_CXX_COMPILER} ${PROJECT_SOURCE_DIR}/include ${CMAKE_CURRENT_BINARY_DIR}/headers.txt)
  set_tests_properties(headers/alone PROPERTIES LABELS headers TIMEOUT 3600 PROCESSORS 2)
endif()

# An optimiser or another compiler would inline other functions, and so shift the shares that this test compares.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_FLAGS_RELEASE MATCHES "-Og" AND CMAKE_BUILD_TYPE STREQUAL "Release"
    AND NOT CMAKE_PREFIX_PATH AND NOT CMAKE_CROSSCOMPILING)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  set(libraries "")
  foreach(engine IN LISTS perdure_engines)
    get_target_property(links perdure_compiled_${engine} LINK_LIBRARIES)
    list(JOIN links " " links)
    list(APPEND libraries --library ${engine} $<TARGET_FILE:perdure_compiled_${engine}> ${links})
  endforeach()
  add_test(NAME headers/engines COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/engines.py --compiler ${CMAKE_CXX_COMPILER} ${libraries})
  set_tests_properties(headers/engines PROPERTIES LABELS core)
endif()

# The kernel's header clashes with <netinet/tcp.h>, which Asio's sockets need, but files do not.
add_test(NAME headers/beside_linux_tcp COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only -I ${PROJECT_SOURCE_DIR}/include
  -include linux/tcp.h -include perdure/world/posix_files.hpp -include perdure/snapshot/detail/store/catalogue.hpp -x c++ /dev/null)
set_tests_properties(headers/beside_linux_tcp PROPERTIES LABELS compiler TIMEOUT 300)

# The metrics name every part, but include none. Other tests include the parts first, which hides a missing declaration.
add_test(NAME headers/metrics_alone COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only -I ${PROJECT_SOURCE_DIR}/include
  -include perdure/metrics.hpp -x c++ /dev/null)
set_tests_properties(headers/metrics_alone PROPERTIES LABELS compiler TIMEOUT 300)

# CMake gives users the GNU dialect, in which Boost and the standard library both describe __float128.
add_test(NAME headers/gnu_dialect COMMAND ${CMAKE_CXX_COMPILER} -std=gnu++23 -fsyntax-only -I ${PROJECT_SOURCE_DIR}/include
  -include perdure/availability/structure/cut_sets.hpp -x c++ /dev/null)
set_tests_properties(headers/gnu_dialect PROPERTIES LABELS compiler TIMEOUT 300)

# What a beginner forgets is said in words, before anything else.
file(CONFIGURE OUTPUT old/boost/version.hpp CONTENT "#define BOOST_VERSION 107400\n" @ONLY)
add_test(NAME headers/older_compiler COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/older_compiler.sh ${CMAKE_CXX_COMPILER})
set_tests_properties(headers/older_compiler PROPERTIES LABELS compiler)
add_test(NAME headers/needs_boost COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -E -I ${CMAKE_CURRENT_BINARY_DIR}/old
  -I ${PROJECT_SOURCE_DIR}/include -x c++ ${PROJECT_SOURCE_DIR}/include/perdure/error.hpp)
set_tests_properties(headers/needs_boost PROPERTIES LABELS headers PASS_REGULAR_EXPRESSION "perdure needs Boost 1.81")
