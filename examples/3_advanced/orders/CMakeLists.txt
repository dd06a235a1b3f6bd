# tests/system/orders has its tests.
perdure_program(orders SOURCES main.cpp fulfil.cpp http.cpp PARTS detector workflow)
