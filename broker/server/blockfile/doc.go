// Package blockfile reads the files in which nats-server stores a stream or a Raft log. It links nothing of the server.
//
//	block, err := blockfile.Files(dir).Read(number)
//	for r := range block.Records { ... }
//
// It serves the checks of buckets' mirrors and JetStream's Raft logs, and the conversion of the logs that earlier releases have
// stored. The server truncates a file at its first invalid record, whereas [Block.Records] continues at the next valid one.
//
// No server may have the stream open, except during [Files.Verify]. The file testdata/imitated.txt of package private lists the
// server's declarations on which the formats depend.
package blockfile
