// Package frameworks tests unmodified NATS frameworks against the deployment that `geomq init` generates. It is a
// separate module so that geomq does not depend on them. docs/compatibility.md has the results. It also tests
// examples/spring-boot, which uses the RocketMQ listener.
//
//	./install                    # downloads the Python, JavaScript and Java frameworks
//	go test -timeout 20m -v .
//
// A program in python, jnats or ../chaos/natsjs takes the name of a scenario, the URL of a gateway and the directory of a client
// certificate. It prints "received BODY" for each message that it processes, and "sent BODY" for each of its own that
// was acknowledged. The plain clients also print "reconnected".
package frameworks
