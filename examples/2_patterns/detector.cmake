perdure_example(detector_quality.cpp PARTS detector EXPECT "fixed_timeout.*two_window.*chen_options.*at most one mistake")
perdure_example(detector_hung.cpp PARTS detector EXPECT "node 2 is hung: 17 wait.*node 2 is idle")
perdure_example(detector_members.cpp PARTS detector ring availability)
