perdure_benchmark(backup_month PARTS standby simulation)
