package plan

import (
	"fmt"
	"strings"

	"geomq/configs"
)

// YAML returns the configuration lines in which the plan differs from the defaults.
func (p *Plan) YAML(l Load, log string) string {
	var b strings.Builder
	if p.Set {
		fmt.Fprintf(&b, "link: {credit: %s}\n", p.Credit)
	}
	if limit := configs.Defaults().Broker.MaxPayload; l.Size > limit {
		size := limit
		for size < 2*l.Size && size < configs.LargestPayload { // leave room for messages above the mean
			size *= 2
		}
		fmt.Fprintf(&b, "broker: {max_payload: %s}\n", size)
	}
	fmt.Fprintf(&b, "logs:\n  - name: %s\n    retention: {max_age: %s}\n", log, configs.Duration(p.Retention))
	if l.Queues > 1 {
		fmt.Fprintf(&b, "    queues: %d\n", l.Queues)
	}
	if l.Confirm > 0 {
		fmt.Fprintf(&b, "    confirm: {regions: %d}\n", l.Confirm)
	}
	return b.String()
}
