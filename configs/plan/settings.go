package plan

import (
	"fmt"
	"strings"

	"geomq/configs"
)

// YAML has the lines of a configuration that the plan differs in from what is there without them.
func (p *Plan) YAML(l Load, log string) string {
	var b strings.Builder
	if p.Set {
		fmt.Fprintf(&b, "link: {credit: %s}\n", p.Credit)
	}
	if limit := configs.Defaults().Broker.MaxPayload; l.Size > limit {
		size := limit
		for size < 2*l.Size && size < configs.LargestPayload { // an average has larger ones above it
			size *= 2
		}
		fmt.Fprintf(&b, "broker: {max_payload: %s}\n", size)
	}
	fmt.Fprintf(&b, "logs:\n  - name: %s\n    retention: {max_age: %s}\n", log, configs.Duration(p.Retention))
	return b.String()
}
