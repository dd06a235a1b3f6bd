perdure_example(workflow_exactly_once.cpp PARTS workflow EXPECT "process dies.*has booked order-17/pay/0 before.*has booked 1 payment\n")
perdure_example(workflow_nightly.cpp PARTS workflow EXPECT "is started again.*night 3: 10 old files are gone")
perdure_program(example_2_patterns_workflow_traces SOURCES workflow_traces.cpp PARTS workflow) # tests/system runs it with a collector.
