module geomq/test/peers

go 1.27.0

replace geomq => ../../

require (
	geomq v0.0.0
	github.com/nats-io/nats.go v1.56.0
	golang.org/x/sys v0.51.0
)

require (
	github.com/dustin/go-humanize v1.1.0 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/nats-io/nkeys v0.5.1 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	software.sslmate.com/src/go-pkcs12 v0.8.0 // indirect
)
