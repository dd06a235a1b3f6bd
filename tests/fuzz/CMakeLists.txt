# A fuzzer is one source file with LLVMFuzzerTestOneInput and a kept corpus of the same name. The ordinary build replays the corpus;
# with PERDURE_BUILD_FUZZERS (Clang) the programs are libFuzzer's, two of each: fuzz_<name> searches, six times as many inputs a second;
# fuzz_<name>_address, with AddressSanitizer, runs again whatever the first kept. tests/fuzz.sh runs both.
#
#   perdure_fuzzer(<name> PARTS <parts> [LINK <targets>])
function(perdure_fuzzer name)
  cmake_parse_arguments(arg "" "" "PARTS;LINK" ${ARGN})
  if(PERDURE_SANITIZER STREQUAL "thread")
    return()
  endif()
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
    target_include_directories(fuzz_${name}_address PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  else()
    perdure_program(fuzz_${name} SOURCES ${name}.cpp replay.cpp PARTS ${arg_PARTS} LINK ${arg_LINK})
    add_test(NAME fuzz/${name} COMMAND fuzz_${name} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    set_tests_properties(fuzz/${name} PROPERTIES LABELS "fuzz;format" TIMEOUT 300)
  endif()
  target_include_directories(fuzz_${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
endfunction()

perdure_fuzzer(wal_frame PARTS wal snapshot)
perdure_fuzzer(wal_segment PARTS wal snapshot)
perdure_fuzzer(snapshot_file PARTS snapshot wal)
perdure_fuzzer(archive PARTS snapshot)
perdure_fuzzer(database PARTS durable)
perdure_fuzzer(heartbeat PARTS detector)
perdure_fuzzer(open_psa PARTS availability_open_psa)
perdure_fuzzer(text PARTS availability detector)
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
target_include_directories(fuzz_seeds PRIVATE ${PROJECT_SOURCE_DIR}/tests)
