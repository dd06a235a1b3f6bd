perdure_test(error.cpp PARTS core LABELS core)
perdure_test(fifo.cpp PARTS core LABELS core)
perdure_test(shared_function.cpp PARTS core LABELS core)
perdure_test(record_source.cpp PARTS bytes LABELS core)
