perdure_benchmark(heartbeats PARTS detector)

# Only membership/compare.sh and headline/build.sh build it.
perdure_program(perdure_node HEADER_ONLY SOURCES membership/node.cpp PARTS detector)
set_target_properties(perdure_node PROPERTIES EXCLUDE_FROM_ALL ON)
