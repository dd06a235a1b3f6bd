perdure_test(cow_set.cpp PARTS entities LABELS core)
perdure_test(state.cpp PARTS entities LABELS core format)
perdure_test(real.cpp PARTS entities LABELS asio address threads)
perdure_test(calls.cpp PARTS entities simulation LABELS sim)
