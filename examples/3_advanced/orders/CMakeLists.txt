# tests/system/orders has its tests.
perdure_program(orders SOURCES main.cpp fulfil.cpp http.cpp settings.cpp PARTS detector replicated_tls snapshot_s3 standby workflow)
