//go:build slow

package chaos

import (
	"fmt"
	"strings"
	"testing"
)

// initConfirmMix is the init mix with a third region, south, in place of the witness. PAYMENTS and RMQ are confirmed
// logs, and south does not store ORDERS. With an even seed, the gateways terminate TLS, and see their clients' logs.
var initConfirmMix = mix{name: "init-confirm", custom: func(t *testing.T, r *result) {
	runInitLab(t, r, confirmOptions(r.Seed), func(l *initLab) { l.injectRandom(initConfirmFaults) })
}}

var initConfirmFaults = []func(*initLab) fault{
	func(l *initLab) fault { return l.refuseEverywhereButSouth() },
	func(l *initLab) fault { return l.refuse("PAYMENTS", l.anyRegion()) },
	func(l *initLab) fault { return l.refuse("RMQ", l.anyRegion()) },
	func(l *initLab) fault { return l.kill("region", l.nodes("east")) },
	func(l *initLab) fault { return l.kill("region", l.nodes("west")) },
	func(l *initLab) fault { return l.kill("region", l.nodes("south")) },
	func(l *initLab) fault { return l.kill("broker", l.anyBroker()) },
	func(l *initLab) fault { return l.pause("region", l.nodes(l.anyRegion())) },
	func(l *initLab) fault { return l.hangDisks("region", l.nodes(l.anyRegion())) },
	func(l *initLab) fault { return l.drain(l.anyRegion()) },
}

func confirmOptions(seed uint64) generatedOptions {
	logs := strings.NewReplacer(
		"- name: ORDERS\n", "- name: ORDERS\n    regions: [east, west]\n",
		"- name: PAYMENTS\n", "- name: PAYMENTS\n    confirm: {regions: 1}\n",
		"- name: RMQ\n", "- name: RMQ\n    confirm: {regions: 1}\n",
	)
	options := generatedOptions{south: true, edit: func(config string) string { return withTwoQueues(logs.Replace(config)) }}
	if seed%2 == 0 {
		options.gatewayTLS = "terminate"
	}
	return options
}

// refuse makes regions refuse the publishes to a confirmed log, by pausing its links from them. The status must say so.
func (l *initLab) refuse(log string, origins ...string) fault {
	eachLink := func(verb string, flags ...string) {
		for _, from := range origins {
			for _, to := range []string{"east", "west", "south"} {
				if to != from {
					l.mustRun(append([]string{"link", verb, from + ":" + to, "--log", log, "--yes"}, flags...)...)
				}
			}
		}
	}
	return fault{
		name: "pause the links of " + log, target: strings.Join(origins, " and "),
		begin: func() { eachLink("pause", "--for", "1h", "--anyway") },
		end: func() {
			for _, origin := range origins {
				l.awaitUnhealthyStatus(log + " refuses publishes in " + origin)
				if log == "PAYMENTS" {
					l.awaitUnhealthyStatus(fmt.Sprintf("gateway %s of %s has moved", l.gateway(origin).address(), origin))
				}
			}
			eachLink("resume")
		},
	}
}

// refuseEverywhereButSouth leaves no region that serves all logs, so the gateways must separate the teams. One that
// passes TLS through cannot, and gets a simpler fault.
func (l *initLab) refuseEverywhereButSouth() fault {
	if !l.terminatesTLS {
		return l.refuse("PAYMENTS", "west")
	}
	return l.refuse("PAYMENTS", "east", "west")
}

// awaitUnhealthyStatus waits until geomq status fails, and prints a text.
func (l *initLab) awaitUnhealthyStatus(text string) {
	l.t.Helper()
	l.await(func() error {
		if out, code := l.run("status"); code == 0 || !strings.Contains(out, text) {
			return fmt.Errorf("geomq status should fail with %q, and exited with code %d:\n%s", text, code, out)
		}
		return nil
	})
}
