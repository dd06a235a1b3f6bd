# A fuzzer is one source file with PERDURE_FUZZER and a kept corpus of the same name. The ordinary build replays the corpus;
# with PERDURE_BUILD_FUZZERS (Clang) the programs are libFuzzer's, three of each: fuzz_<name> searches, six times as many inputs a second;
# fuzz_<name>_address, with AddressSanitizer, runs again whatever the first kept. fuzz_<name>_edges minimises the corpus.
# tests/fuzz.sh runs them.
if(PERDURE_SANITIZER STREQUAL "thread")
  return()
endif()
include_directories(${PROJECT_SOURCE_DIR}/tests)

# One program replays all corpora. The fuzzers compile as one file, because they cost less to compile than the headers that they share.
if(NOT PERDURE_BUILD_FUZZERS)
  set(file ${CMAKE_CURRENT_BINARY_DIR}/fuzzers.cpp)
  set(sources "$<TARGET_PROPERTY:fuzz_replay,PERDURE_FUZZERS>")
  add_custom_command(OUTPUT ${file} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DOUTPUT=${file} "-DSOURCES=$<JOIN:${sources},$<COMMA>>" -P ${PROJECT_SOURCE_DIR}/tests/support/together.cmake
    DEPENDS ../support/together.cmake "${sources}")
  perdure_program(fuzz_replay SOURCES ${file} replay.cpp)
  add_custom_target(fuzz_replay_source DEPENDS ${file}) # Otherwise the command waits for the engines.
  add_dependencies(fuzz_replay fuzz_replay_source)
  target_compile_definitions(fuzz_replay PRIVATE PERDURE_FUZZ_REPLAY)
  target_compile_options(fuzz_replay PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endif()

# perdure_fuzzer(<name> PARTS <parts> [LINK <targets>])
function(perdure_fuzzer name)
  cmake_parse_arguments(arg "" "" "PARTS;LINK" ${ARGN})
  if(PERDURE_BUILD_FUZZERS)
    # Traps need no calls, and bounds of vectors and spans are checked by the library itself.
    # Header-only, so that all of what reads bytes is watched and guarded.
    perdure_program(fuzz_${name} SOURCES ${name}.cpp PARTS ${arg_PARTS} LINK ${arg_LINK} HEADER_ONLY)
    target_compile_definitions(fuzz_${name} PRIVATE _GLIBCXX_ASSERTIONS)
    target_compile_options(fuzz_${name} PRIVATE -O2 -g1 -fsanitize=fuzzer,undefined -fsanitize-trap=undefined
      -fno-sanitize-coverage=trace-cmp)
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    # Stacks that outlive their function cost a quarter of the time where exceptions are thrown.
    perdure_program(fuzz_${name}_address SOURCES ${name}.cpp PARTS ${arg_PARTS} LINK ${arg_LINK} HEADER_ONLY)
    target_compile_options(fuzz_${name}_address PRIVATE $<IF:$<BOOL:${PERDURE_FUZZ_QUICKLY}>,-O0,-O2> -g1
      -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all
      -fsanitize-address-use-after-return=never)
    target_link_options(fuzz_${name}_address PRIVATE -fsanitize=fuzzer,address,undefined)
    # Without optimisation, every branch of the source is an edge, and inlining copies none.
    perdure_program(fuzz_${name}_edges SOURCES ${name}.cpp PARTS ${arg_PARTS} LINK ${arg_LINK} HEADER_ONLY)
    target_compile_options(fuzz_${name}_edges PRIVATE -O0 -fsanitize-coverage=inline-8bit-counters,pc-table)
    target_link_options(fuzz_${name}_edges PRIVATE -fsanitize=fuzzer)
  else()
    set_property(TARGET fuzz_replay APPEND PROPERTY PERDURE_FUZZERS ${CMAKE_CURRENT_SOURCE_DIR}/${name}.cpp)
    perdure_link(fuzz_replay PARTS ${arg_PARTS} LINK ${arg_LINK})
    add_test(NAME fuzz/${name} COMMAND fuzz_replay ${name} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    set_tests_properties(fuzz/${name} PROPERTIES LABELS "fuzz;format" TIMEOUT 300)
  endif()
endfunction()

perdure_fuzzer(wal_frame PARTS wal snapshot)
perdure_fuzzer(wal_segment PARTS wal snapshot)
perdure_fuzzer(wal_place PARTS wal)
perdure_fuzzer(snapshot_file PARTS snapshot wal)
perdure_fuzzer(archive PARTS snapshot)
perdure_fuzzer(sharded_message PARTS sharded)
perdure_fuzzer(shapes PARTS durable)
perdure_fuzzer(database PARTS durable)
perdure_fuzzer(heartbeat PARTS detector)
perdure_fuzzer(observers PARTS detector)
perdure_fuzzer(open_psa PARTS availability_open_psa)
include(${PROJECT_SOURCE_DIR}/cmake/tool_libraries.cmake)
perdure_fuzzer(text PARTS availability detector ring LINK ${perdure_text_libraries})
perdure_fuzzer(state_record PARTS durable)
perdure_fuzzer(placement PARTS placement)
perdure_fuzzer(peer_frame PARTS replicated)
perdure_fuzzer(group_message PARTS replicated)
perdure_fuzzer(shared_log PARTS replicated)
perdure_fuzzer(standby_message PARTS standby)
perdure_fuzzer(backup_part PARTS standby)
perdure_fuzzer(repair_message PARTS repair)

# Only to begin a corpus anew.
perdure_program(fuzz_seeds SOURCES seeds.cpp PARTS snapshot wal placement replicated)
set_target_properties(fuzz_seeds PROPERTIES EXCLUDE_FROM_ALL ON)
