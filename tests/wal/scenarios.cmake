perdure_test(scenarios.cpp PARTS wal simulation LABELS sim)
perdure_test(scenarios_damage.cpp PARTS wal simulation LABELS sim large)
perdure_test(scenarios_faults.cpp PARTS wal LABELS asio large)
