package assess

import (
	"fmt"
	"strings"
	"time"

	"geomq/internal/admin/api"
)

func certificateProblems(c *api.Certificate, now time.Time) []api.Problem {
	var all []api.Problem
	add := func(critical bool, text string) {
		all = append(all, api.Problem{Kind: api.ProblemCertificate, Grave: critical, Region: c.Region, Node: c.Node, Text: text})
	}
	if text := c.Problem(now); text != "" {
		add(api.CertificateExpired(c, now), text)
	}
	if c.Optional {
		text := fmt.Sprintf("%s/%s accepts plaintext connections: remove tls.optional once all nodes and clients use TLS", c.Region, c.Node)
		if len(c.Clear) > 0 {
			text += "; its links still use plaintext with " + strings.Join(c.Clear, ", ")
		}
		add(false, text)
	}
	return all
}
