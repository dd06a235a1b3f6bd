perdure_test(allocation.cpp PARTS ring LABELS core extended ALONE)
perdure_test(bounded_loads.cpp PARTS ring LABELS core)
perdure_test(compatible.cpp PARTS ring_ketama LABELS core extended ALONE)
perdure_test(failover_ring.cpp PARTS ring LABELS core)
perdure_test(golden.cpp PARTS ring LABELS core format)
perdure_test(hash_ring.cpp PARTS ring LABELS core)
perdure_test(known_answers.cpp PARTS ring LABELS core)
perdure_test(lookup.cpp PARTS ring LABELS core large)
perdure_test(moved_ranges.cpp PARTS ring LABELS core)
perdure_test(point_table.cpp PARTS ring LABELS core)
perdure_test(published.cpp PARTS ring LABELS core threads LINK Threads::Threads)

# The formats, implemented a second time in Python, must give the golden files.
find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND AND NOT PERDURE_SANITIZER)
  add_test(NAME ring/reference
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/reference.py ${PROJECT_SOURCE_DIR}/tests/data/ring)
  set_tests_properties(ring/reference PROPERTIES SKIP_RETURN_CODE 77 LABELS "core")
endif()

# What the ring includes, all of it: no Boost, no Asio, no OpenSSL, whatever is installed here.
add_test(NAME ring/includes COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -M -I ${PROJECT_SOURCE_DIR}/include
  ${PROJECT_SOURCE_DIR}/include/perdure/ring.hpp)
set_tests_properties(ring/includes PROPERTIES LABELS "core"
  FAIL_REGULAR_EXPRESSION "/boost/|/asio|/openssl/" PASS_REGULAR_EXPRESSION "xxhash.h")
