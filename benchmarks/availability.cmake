perdure_benchmark(availability PARTS availability_open_psa)

# Only headline/build.sh builds it.
perdure_program(solve_tree HEADER_ONLY SOURCES availability/solve_tree.cpp PARTS availability_open_psa)
set_target_properties(solve_tree PROPERTIES EXCLUDE_FROM_ALL ON)
