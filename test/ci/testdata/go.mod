module geomq

go 1.26.0
