perdure_test(simulated_faults.cpp PARTS wal simulation LABELS asio sim large)
