perdure_test(closed_log_copy.cpp PARTS wal_lz4 simulation LABELS core sim search)
