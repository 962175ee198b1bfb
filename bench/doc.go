// Package bench compares geomq replication with JetStream mirrors.
//
// Mirror measures how fast an empty replica catches up with a full origin: a geomq region over its link, and a
// JetStream mirror over a leaf node connection with s2. Publish measures publishing to each origin while its replica
// copies. All servers run in this process, with the same disk, store settings and proxies.
//
// # Method
//
// Both sides hold the same events and alternate within one run, because results of different runs on a shared machine
// are not comparable. The side that goes first also alternates. Only the replica is emptied between rounds. Each side
// has one warm-up round, which is reported but not counted.
//
// A round starts after a garbage collection and ends when the replica's broker shows the origin's last offset, at which
// point every entry must be present. A link's time includes connecting and the handshake, while the mirror's leaf node
// connection is established beforehand.
//
// Concurrent runs distort each other's results. Any error ends the run. For a quick test, run Mirror with a few
// thousand events and one round.
package bench
