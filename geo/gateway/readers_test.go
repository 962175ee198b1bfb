package gateway

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyReadersInUsePreventAMove(t *testing.T) {
	create := func(name, fields string) string {
		body := `{"config":{"ack_policy":"none"` + fields + `}}`
		return fmt.Sprintf("PUB $JS.API.CONSUMER.CREATE.%s r %d\r\n%s", name, len(body), body)
	}
	const sub, unsub = "SUB in 1", "UNSUB 1"
	const pull = "PUB $JS.API.CONSUMER.MSG.NEXT.KV.c in 0\r\n"
	named := create("KV.c", `,"deliver_subject":"in"`)
	unnamed := create("KV", `,"deliver_subject":"in"`)
	ordered := create("KV.c", `,"inactive_threshold":60000000000`)
	for name, c := range map[string]struct {
		lines    []string
		idle     time.Duration
		obstacle bool
	}{
		"an idle watcher":                  {[]string{sub, unnamed}, time.Hour, true},
		"a watcher about to subscribe":     {[]string{named}, time.Second, true},
		"a watcher that subscribed later":  {[]string{named, sub}, time.Hour, true},
		"a deleted watcher without a name": {[]string{sub, unnamed, unsub, "PUB $JS.API.CONSUMER.DELETE.KV.x r 0\r\n"}, 0, false},
		"a watcher that only unsubscribed": {[]string{sub, named, unsub}, 0, false},
		"the second of two watchers":       {[]string{sub, unnamed, "SUB b 2", create("KV", `,"deliver_subject":"b"`), unsub}, time.Hour, true},
		"a pulling consumer":               {[]string{ordered, sub, pull}, time.Hour, true},
		"a pulling consumer with no name":  {[]string{create("KV", ""), sub, pull}, time.Hour, true},
		"a consumer between two fetches":   {[]string{ordered, sub, pull, unsub}, 59 * time.Second, true},
		"an abandoned consumer":            {[]string{ordered, sub, pull, unsub}, 61 * time.Second, false},
		"an unused durable consumer":       {[]string{create("KV.c", `,"durable_name":"c"`)}, time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tracked := observed(movableConnect, 7, c.lines...)
				time.Sleep(c.idle)
				if why := tracked.obstacle(); (why != "") != c.obstacle {
					t.Errorf("the obstacle is %q", why)
				}
				if !c.obstacle && tracked.size != 0 {
					t.Errorf("%d bytes are still tracked", tracked.size)
				}
			})
		})
	}
}
