# Only command.py builds these. They are no test of CTest, because they need root.
perdure_program(network_lists SOURCES lists.cpp PARTS replicated_tls)
perdure_program(network_parts SOURCES parts.cpp PARTS detector secret standby workflow)
perdure_program(network_wire HEADER_ONLY SOURCES wire.cpp PARTS bytes)
set_target_properties(network_lists network_parts network_wire PROPERTIES EXCLUDE_FROM_ALL ON)
