perdure_benchmark(shard_calls PARTS sharded)
