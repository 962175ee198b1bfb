// Package multisha computes the SHA-256 of many short messages at once.
//
// SHA-256 is sequential within a message, but independent messages can share vector instructions: each takes one 32-bit
// lane of the registers. A Batch uses 16 lanes with AVX-512, and 8 with AVX2 on a processor without SHA instructions.
// Elsewhere, and for messages that would leave most lanes empty, it calls crypto/sha256. The sums are the same in every case.
//
// This command compares the implementations. GODEBUG=cpu.sha=off hides the SHA instructions from crypto/sha256.
//
//	go test -run - -bench Sums ./geo/entry/internal/multisha
//
// gen.go writes the assembly; run `go generate` after changing it. A Batch is not safe for concurrent use.
package multisha

//go:generate go run gen.go
