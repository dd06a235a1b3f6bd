perdure_test(keeping.cpp PARTS wal LABELS asio threads)
perdure_test(disk_use.cpp PARTS wal simulation LABELS sim)
perdure_test(consumers.cpp PARTS wal simulation LABELS sim)
perdure_test(tailing.cpp PARTS wal simulation LABELS sim)
