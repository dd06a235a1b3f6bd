perdure_example(pick_a_hash.cpp PARTS ring ARGS 20 20000 --svg . EXPECT "dx_hash .*wrote load.svg and movement.svg")
perdure_example(choosing_avoidance.cpp PARTS placement availability ARGS 24 3 3 EXPECT "copysets, width 2, zones . 3 . 2 .*exact")
perdure_example(choosing_copies.cpp PARTS standby simulation EXPECT "waits for one .*nothing")
