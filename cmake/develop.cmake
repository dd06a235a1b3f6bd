# What only our own tests, examples and benchmarks use. Nothing here reaches a consumer.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # There are none, and newer CMakes would read every file twice.
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "" FORCE)
endif()

# Another checkout finds what this one compiled. GCC never writes the same precompiled header twice, so ccache looks at a .sum file instead.
# It takes the included files from the compiler's own list (CCACHE_DEPEND), which saves a run of the preprocessor.
find_program(PERDURE_CCACHE ccache)
if(PERDURE_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1
    CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_PCH_EXTSUM=1 CCACHE_DEPEND=1 ${PERDURE_CCACHE})
endif()

include(${CMAKE_CURRENT_LIST_DIR}/protobuf.cmake)

# As with protobuf, a build that cannot use the system's SQLite or RocksDB leaves out the programs that need it.
foreach(database IN ITEMS sqlite rocksdb)
  perdure_find_dependency(perdure::${database}_library)
  if(NOT TARGET perdure::${database}_library OR CMAKE_PREFIX_PATH OR CMAKE_CROSSCOMPILING)
    list(REMOVE_ITEM PERDURE_OPTIONAL_PARTS durable_${database})
  endif()
endforeach()

set(perdure_missing "")
foreach(part IN LISTS PERDURE_PARTS PERDURE_OPTIONAL_PARTS)
  get_property(externals GLOBAL PROPERTY PERDURE_PART_${part}_EXTERNAL)
  foreach(target IN LISTS externals)
    perdure_find_dependency(${target})
  endforeach()
endforeach()
list(REMOVE_DUPLICATES perdure_missing)
if(perdure_missing)
  message(FATAL_ERROR "perdure's own build needs: ${perdure_missing}. tests/run.sh installs them.")
endif()

# Warnings and sanitizers of our own programs.
add_library(perdure_develop INTERFACE)
target_compile_options(perdure_develop INTERFACE -Wall -Wextra -Wconversion -Wpedantic -Werror)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC sees uninitialised and dangling memory in inlined standard containers and coroutines where there is none.
  target_compile_options(perdure_develop INTERFACE
    -Wno-maybe-uninitialized -Wno-restrict -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread -Wno-free-nonheap-object
    -Wno-tsan -Wno-interference-size -Wno-mismatched-new-delete)
  # GCC frees little when it collects garbage among templates. Collecting later saves time, and costs a little memory.
  target_compile_options(perdure_develop INTERFACE --param=ggc-min-heapsize=524288)
endif()
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  target_compile_options(perdure_develop INTERFACE -Wno-sign-conversion) # GCC's -Wconversion has no such part in C++.
endif()
# Costly assertions run too, unless NDEBUG switches all assertions off.
target_compile_definitions(perdure_develop INTERFACE PERDURE_COSTLY_ASSERTIONS)
# Our programs use none of the deprecated parts of Asio, and parse faster without them.
target_compile_definitions(perdure_develop INTERFACE
  BOOST_ASIO_NO_DEPRECATED BOOST_ASIO_DISABLE_BOOST_DATE_TIME)
if(PERDURE_SANITIZER STREQUAL "address")
  # The costly checks (null, alignment, object-size, vptr) multiply the build time of Asio programs by four.
  set(flags -fsanitize=address,undefined -fno-sanitize=null,alignment,object-size,vptr
    -fno-sanitize-recover=all -fno-omit-frame-pointer)
elseif(PERDURE_SANITIZER STREQUAL "thread")
  set(flags -fsanitize=thread)
elseif(PERDURE_SANITIZER)
  message(FATAL_ERROR "PERDURE_SANITIZER is '${PERDURE_SANITIZER}'; allowed are address, thread, or nothing")
endif()
if(PERDURE_SANITIZER)
  if(CMAKE_CXX_COMPILER_ID MATCHES "Clang" AND PERDURE_SANITIZER STREQUAL "thread")
    set(CMAKE_CXX_FLAGS_RELEASE "-O0 -g1") # These few tests take longer to compile than to run.
  elseif(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    # Without inlining the tests run four times as long. Little inlining and the code generator of -O0 save a third of -O1's compile time.
    set(CMAKE_CXX_FLAGS_RELEASE "-O1 -g1")
    target_compile_options(perdure_develop INTERFACE
      "SHELL:-mllvm -inline-threshold=10 -mllvm -fast-isel -mllvm -regalloc=fast -mllvm -optimize-regalloc=0")
  else()
    set(CMAKE_CXX_FLAGS_RELEASE "-Og -g1") # A quarter less time to compile than -O1.
  endif()
  target_compile_options(perdure_develop INTERFACE ${flags})
  target_link_options(perdure_develop INTERFACE ${flags})
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_FLAGS_RELEASE MATCHES "-Og")
  target_compile_definitions(perdure_develop INTERFACE XXH_NO_INLINE_HINTS=1) # xxHash asks for more than -Og can inline.
endif()

# What most programs include of other libraries is parsed once. A file that forgets to include some of it compiles here all the same,
# but not with Clang, unless a sanitizer is on. GCC takes the level of optimisation from the precompiled header and ignores -O1 on
# the command line, so optimised programs use another one.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT PERDURE_SANITIZER)
  set(precompiled_suffix gch)
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND PERDURE_SANITIZER)
  set(precompiled_suffix pch)
  # CMake would add the absolute path of the text, and ccache would then miss in every other checkout.
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()
if(precompiled_suffix)
  file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/common_headers.cpp CONTENT "")
  # These programs also share one compilation of Asio's own functions. Benchmarks that are built for measuring do not.
  add_library(perdure_common_code INTERFACE)
  if(CMAKE_CXX_FLAGS_RELEASE MATCHES "-Og" AND NOT CMAKE_CROSSCOMPILING)
    file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/asio.cpp CONTENT "#include <boost/asio/impl/src.hpp>\n")
    file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/asio_ssl.cpp CONTENT "#include <boost/asio/ssl/impl/src.hpp>\n")
    add_library(perdure_asio STATIC ${CMAKE_CURRENT_BINARY_DIR}/asio.cpp ${CMAKE_CURRENT_BINARY_DIR}/asio_ssl.cpp)
    target_compile_definitions(perdure_asio PUBLIC BOOST_ASIO_SEPARATE_COMPILATION)
    target_link_libraries(perdure_asio PRIVATE perdure_develop Boost::headers OpenSSL::SSL)
    target_link_libraries(perdure_common_code INTERFACE perdure_asio)
  endif()
  foreach(headers IN ITEMS perdure_common_headers perdure_common_headers_optimised)
    add_library(${headers} OBJECT ${CMAKE_CURRENT_BINARY_DIR}/common_headers.cpp)
    target_link_libraries(${headers} PRIVATE perdure_develop perdure_common_code Boost::headers Threads::Threads)
    target_precompile_headers(${headers} PRIVATE
      <algorithm> <array> <atomic> <charconv> <chrono> <deque> <filesystem> <fstream> <functional> <iostream> <map> <memory> <optional>
      <random> <set> <span> <sstream> <string> <thread> <unordered_map> <variant> <vector>
      <boost/asio/any_io_executor.hpp> <boost/asio/as_tuple.hpp> <boost/asio/awaitable.hpp> <boost/asio/bind_executor.hpp>
      <boost/asio/co_spawn.hpp> <boost/asio/deferred.hpp> <boost/asio/detached.hpp> <boost/asio/io_context.hpp> <boost/asio/ip/tcp.hpp>
      <boost/asio/ip/udp.hpp> <boost/asio/post.hpp> <boost/asio/read.hpp> <boost/asio/steady_timer.hpp> <boost/asio/thread_pool.hpp>
      <boost/asio/use_awaitable.hpp> <boost/asio/write.hpp>)
    # That file is the preprocessed text, so it changes with the headers.
    set(header ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${headers}.dir/cmake_pch.hxx)
    set(sum ${header}.${precompiled_suffix}.sum)
    if(precompiled_suffix STREQUAL "pch") # Clang's file names the checkout, so it must not come from the cache.
      set_target_properties(${headers} PROPERTIES CXX_COMPILER_LAUNCHER "")
    endif()
    separate_arguments(flags NATIVE_COMMAND "${CMAKE_CXX_FLAGS}")
    add_custom_command(OUTPUT ${sum} DEPENDS ${header} DEPFILE ${sum}.d VERBATIM COMMAND_EXPAND_LISTS
      COMMAND ${CMAKE_CXX_COMPILER} ${flags} "-D$<JOIN:$<TARGET_PROPERTY:${headers},COMPILE_DEFINITIONS>,;-D>"
        "-I$<JOIN:$<TARGET_PROPERTY:${headers},INCLUDE_DIRECTORIES>,;-I>" -std=c++${CMAKE_CXX_STANDARD} -w -E -P -dD
        -x c++ ${header} -o ${sum} -MD -MF ${sum}.d -MT ${sum})
    target_sources(${headers} PRIVATE ${sum})
  endforeach()
  target_compile_options(perdure_common_headers_optimised PRIVATE -O1)
endif()
function(perdure_use_common_headers target)
  if(TARGET perdure_common_headers)
    target_precompile_headers(${target} REUSE_FROM perdure_common_headers)
    target_link_libraries(${target} PRIVATE perdure_common_code)
  endif()
endfunction()
# For programs that run longer than they compile, such as searches. A build that optimises everything does not need this.
function(perdure_optimise target)
  if(NOT CMAKE_CXX_FLAGS_RELEASE MATCHES "-Og")
    perdure_use_common_headers(${target})
    return()
  endif()
  target_compile_options(${target} PRIVATE -O1)
  if(TARGET perdure_common_headers_optimised)
    target_precompile_headers(${target} REUSE_FROM perdure_common_headers_optimised)
    target_link_libraries(${target} PRIVATE perdure_common_code)
  endif()
endfunction()

# Whether ordinary programs can run in the simulator here; docs/programs.md lists what they need.
if(NOT PERDURE_SANITIZER AND NOT CMAKE_CROSSCOMPILING)
  include(CheckCXXSourceRuns)
  check_cxx_source_runs("
    #include <sys/auxv.h>
    #include <sys/prctl.h>
    static_assert(__x86_64__ && __GLIBC_MINOR__ >= 34);
    int main() { return !(getauxval(AT_HWCAP2) & 2) || prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_OFF, 0, 0, 0) != 0; }"
    PERDURE_RUNS_PROGRAMS)
endif()

# Compiled once for all programs but those that are HEADER_ONLY.
include(${CMAKE_CURRENT_LIST_DIR}/perdure-compiled.cmake)
list(TRANSFORM perdure_engines PREPEND perdure_compiled_ OUTPUT_VARIABLE PERDURE_ENGINE_LIBRARIES)
foreach(library IN LISTS PERDURE_ENGINE_LIBRARIES)
  target_link_libraries(${library} PRIVATE perdure_develop)
  # The precompiled headers have this setting, and must be built first.
  set_target_properties(${library} PROPERTIES POSITION_INDEPENDENT_CODE "${CMAKE_POSITION_INDEPENDENT_CODE}" OPTIMIZE_DEPENDENCIES OFF)
  perdure_use_common_headers(${library})
endforeach()

# perdure_program(<name> SOURCES <files> PARTS <parts> [LINK <more targets>] [HEADER_ONLY|OPTIMISED])
function(perdure_program name)
  cmake_parse_arguments(arg "HEADER_ONLY;OPTIMISED" "" "SOURCES;PARTS;LINK" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  if(arg_OPTIMISED)
    perdure_optimise(${name})
  elseif(NOT arg_HEADER_ONLY) # Those are as a user's.
    perdure_use_common_headers(${name})
  endif()
  perdure_link(${name} ${ARGN})
endfunction()

# perdure_link(<name> PARTS <parts> [LINK <more targets>] [HEADER_ONLY])
# A program waits for all engines, unless LINK names the perdure::compiled_<part> that it needs.
function(perdure_link name)
  cmake_parse_arguments(arg "HEADER_ONLY;OPTIMISED" "" "SOURCES;PARTS;LINK" ${ARGN})
  foreach(part IN LISTS arg_PARTS)
    target_link_libraries(${name} PRIVATE perdure::${part})
  endforeach()
  target_link_libraries(${name} PRIVATE perdure_develop ${arg_LINK})
  set(engines ${arg_PARTS})
  list(FILTER engines INCLUDE REGEX "^(detector|retry|wal|snapshot|durable|backup|replicated|sharded|entities|standby|workflow|transaction)")
  if(engines AND NOT arg_HEADER_ONLY AND NOT arg_LINK MATCHES "perdure::compiled_")
    target_link_libraries(${name} PRIVATE perdure::compiled)
  endif()
  if("secret" IN_LIST arg_PARTS AND NOT arg_HEADER_ONLY)
    target_link_libraries(${name} PRIVATE perdure::compiled_secret)
  endif()
endfunction()
