// Package multisha computes the SHA-256 of many short messages at once.
//
// SHA-256 is sequential within a message, but independent messages can share vector instructions: each takes one 32-bit
// lane of the registers. A Batch uses 16 lanes with AVX-512, and 8 with AVX2 on a processor without SHA instructions.
// Elsewhere, and for messages that would leave most lanes empty, it calls crypto/sha256. The sums are the same in every case.
//
// These times are for an entry of 500 bytes, measured once in batches of 256 on a 2.6 GHz Xeon. The last row needs
// GODEBUG=cpu.sha=off.
//
//	AVX-512, 16 lanes                    0.20 µs
//	AVX2, 8 lanes                        0.41 µs
//	crypto/sha256 with SHA instructions  0.41 µs
//	crypto/sha256 without them           1.30 µs
//
//	go test -run - -bench Sums ./geo/entry/internal/multisha
//
// gen.go writes the assembly; run `go generate` after changing it. A Batch is not safe for concurrent use.
package multisha

//go:generate go run gen.go
