# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by tests/foreign.sh and tests/windows.sh. It builds files of tests with zig, and runs them in an emulator.
# A test is named by its source, such as wal/golden. The name "counter" stands for the tutorial's counter.
source tests/support/zig.sh

# Lets the compiler see Catch2 2. Version 3 is a compiled library, and a distribution's build of it needs GCC's C++ library.
use_catch() {
    perdure_packages=()
    compgen -G '/usr/include/catch2/catch*.hpp' >/dev/null || perdure_packages+=(catch2)
    install_needed
    if [[ ! -e /usr/include/catch2/catch.hpp ]]; then
        echo "This check needs the single header of Catch2 2, /usr/include/catch2/catch.hpp. Debian 12 has it." >&2
        exit 3
    fi
    borrow /usr/include/catch2
}

is_test() { [[ $1 == counter || $1 =~ ^[a-z_]+/ && -f tests/$1.cpp ]]; }

# declaration <test>: prints the test's line in the files of CMake. A test that a loop declares has none.
declaration() { grep -hsF "perdure_test(${1#*/}.cpp " "tests/${1%%/*}"/{CMakeLists.txt,*.cmake} || true; }

# compile_later <name> <source> <flags...>: starts to compile $build/<name>.o once a processor is free. `wait` waits for all.
# If that fails, there is no object, and <name>.log has the errors.
compile_later() {
    while (( $(jobs -rp | wc -l) >= $(nproc) )); do wait -n || true; done
    { "${compile[@]}" -w "${@:3}" -c "$2" -o "$build/$1.o" 2>"$build/$1.log" || rm -f "$build/$1.o"; } &
}

# report <subject> <result> <log>: prints one line. Any result but "passed" sets $failed, and shows the log's beginning.
failed=0
report() {
    printf '%-14s %-34s %s\n' "${build##*/}" "$1" "$2"
    if [[ $2 != passed* ]]; then
        failed=1
        grep -v -m 40 '^\s*$' "$3" || true
    fi
}

# compiled <name...>: whether compile_later made these objects. Reports the first that is missing.
compiled() {
    local name
    for name; do
        [[ -e $build/$name.o ]] || { report "$name" 'DOES NOT COMPILE' "$build/$name.log"; return 1; }
    done
}

# compile_shared <test...>: starts to compile the engines and archives that these tests may need. Adds the objects' names to the array $shared.
compile_shared() {
    local test name storage= others= archives=
    for test; do
        case $test in
            bytes/* | ring/* | placement/* | availability/*) ;;
            counter | world/* | types/* | snapshot/* | wal/* | durable/*) storage=yes ;;
            *) storage=yes others=yes ;;
        esac
        if [[ $(declaration "$test") =~ \ (replicated|standby|backup) ]]; then others=yes; fi
        if grep -qsE 'boost_archive\.hpp|<boost/archive/' "tests/$test.cpp"; then archives=yes; fi
    done
    if [[ -n $others ]]; then
        compile_later other_engines cmake/perdure.cpp -DPERDURE_COMPILE_PART_{DETECTOR,RETRY,BACKUP,LINK,STANDBY,REPLICATED,SHARDED,WORKFLOW}
        shared+=(other_engines)
    fi
    if [[ -n $storage ]]; then
        compile_later storage_engines cmake/perdure.cpp -DPERDURE_COMPILE_PART_{WORLD,SNAPSHOT,WAL,DURABLE}
        shared+=(storage_engines)
    fi
    if [[ -n $archives ]]; then
        for name in {binary,text}_{i,o}archive basic_text_{i,o}primitive codecvt_null; do
            compile_later "$name" "$serialization_sources/$name.cpp"
            shared+=("$name")
        done
    fi
}

# compile_program <name> <test...>: starts to compile these tests as one object.
compile_program() {
    local sources
    if (( $# == 2 )); then compile_later "$1" "tests/$2.cpp" "${test_flags[@]}"; return; fi
    sources=$(for test in "${@:2}"; do printf ',%s' "$PWD/tests/$test.cpp"; done)
    cmake "-DOUTPUT=$build/$1.cpp" "-DSOURCES=${sources#,}" -P tests/support/together.cmake
    compile_later "$1" "$build/$1.cpp" "${test_flags[@]}"
}

# run_program <name> <test...>: links what compile_program made, and runs each of the tests.
run_program() {
    local test log result objects=("$build/$1.o" "$build/main.o")
    compiled "$1" || return 0
    if [[ $1 == placement_compiler_flags ]]; then # It compares its results with those of a file that has other flags.
        compile_later owners_fast tests/placement/owners_fast.cpp -O3 -ffast-math
        wait
        compiled owners_fast || return 0
        objects+=("$build/owners_fast.o")
    fi
    link_program "$1" "${objects[@]}" 2>"$build/$1.log" || { report "$1" 'DOES NOT LINK' "$build/$1.log"; return; }
    for test in "${@:2}"; do
        log=$build/${test//\//-}.run result=passed
        run_cases "$PWD/$build/$1$suffix" --file "$test.cpp" >"$log" 2>&1 || result=FAILED
        report "$test" "$result $(tr -d '\r' <"$log" | sed -nE 's/^All tests passed |^(test cases: )/\1/p')" "$log"
    done
}

run_counter() {
    local log=$build/counter.log
    if ! link_counter 2>"$log"; then
        report counter 'DOES NOT BUILD' "$log"
    elif ! restart_counter "${emulator[@]}" >"$log" 2>&1; then
        report counter FAILED "$log"
    else
        report counter 'passed (killed twice)' "$log"
    fi
}

# run_tests <test...>: builds and runs them, and prints a line for each. Call use_zig first, and define these:
#   emulator    an array with the command that runs a program of the target
#   run_cases   a function that takes a program of tests and its arguments, and runs it in that emulator, in a directory with tests/data
#   test_flags  optional, an array with flags for the tests' own sources
run_tests() {
    local test program shared=() programs=()
    local -A tests_of=()
    use_catch
    compile+=(-I tests -I . -I benchmarks -DPERDURE_SEPARATE_COMPILATION -DCATCH_CONFIG_FAST_COMPILE
              -DBOOST_ASIO_NO_DEPRECATED -DBOOST_ASIO_DISABLE_BOOST_DATE_TIME)
    use_serialization
    compile_shared "$@"
    compile_later main tests/support/main.cpp '-DPERDURE_TEST_DATA="tests/data"'

    # As in tests/CMakeLists.txt, the files of a folder compile as one, because they share most of their templates.
    for test; do
        if [[ $test == counter ]]; then continue; fi
        program=${test%%/*}
        if [[ $(declaration "$test") == *ALONE* ]]; then program=${test//\//_}; fi
        if [[ -z ${tests_of[$program]:-} ]]; then programs+=("$program"); fi
        tests_of[$program]+=" $test"
    done
    for program in "${programs[@]}"; do compile_program "$program" ${tests_of[$program]}; done
    wait

    compiled main "${shared[@]}" || return 0
    for program in "${shared[@]}"; do libraries=("$build/$program.o" "${libraries[@]}"); done
    for program in "${programs[@]}"; do run_program "$program" ${tests_of[$program]}; done
    if [[ " $* " == *" counter "* ]]; then run_counter; fi
}
