// Package rocketmq tests geomq's RocketMQ listener with the unmodified rocketmq-client-go, against nodes in their own
// processes. It is a separate module so that geomq does not depend on that client.
//
//	go test .                                  # producers, consumers, access control, topologies
//	go test -tags slow -run Slow -v .          # region failures under load
//	go test -run '^$' -bench . -benchtime 1x . # throughput compared with nats.go
//
// ROCKETMQ_GO_LOG_LEVEL=warn shows the client's log.
//
// The tests with the tag java run the scenarios in the directory java with the official Java clients, against both
// Apache's broker and geomq, and compare the results. A scenario is a method with the annotation @Scenario:
//
//   - It throws if a guarantee is broken, such as when a message is lost. That fails the test on either server.
//   - It may return an observation. If the servers differ, differences.txt must list both observations, and quote the
//     reason from docs/rocketmq.md.
//
// The install script needs a JDK 25 and Maven, and treats every warning of javac as an error. Run it again after a
// change. The flag -scenarios selects scenarios by a regular expression.
//
//	java/install
//	go test -tags slow,java -run Java -timeout 30m -v .
package rocketmq
