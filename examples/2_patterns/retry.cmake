perdure_example(retry_database.cpp PARTS retry
  EXPECT "it is well.*it hangs: 0 of 150 requests.*it answers again.*never more than 8 queries at once")
perdure_example(retry_replicas.cpp PARTS retry ring EXPECT "hedged.*\n[1-9][0-9]* reads went to a second server")
perdure_example(retry_supervisor.cpp PARTS retry EXPECT "given up, since it failed 3 times")
