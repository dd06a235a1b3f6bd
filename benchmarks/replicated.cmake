perdure_benchmark(replicated PARTS replicated)

# Only replicated/compare.sh and headline/build.sh build these.
perdure_program(perdure_member SOURCES replicated/perdure_member.cpp PARTS replicated secret LINK perdure::compiled_replicated)
perdure_program(sharded_member SOURCES replicated/sharded_member.cpp PARTS sharded LINK perdure::compiled_sharded)
perdure_program(floor_member HEADER_ONLY SOURCES replicated/floor_member.cpp PARTS bytes)
set_target_properties(perdure_member sharded_member floor_member PROPERTIES EXCLUDE_FROM_ALL ON)
