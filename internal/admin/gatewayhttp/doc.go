// Package gatewayhttp serves a gateway's Prometheus metrics and status over HTTP.
//
// Collector exports the metrics to any registry, such as that of the node that embeds the gateway. Server is the
// listener of a standalone gateway, and Fetch is its client.
//
//	GET /healthz  liveness
//	GET /readyz   503 while no backend accepts clients
//	GET /metrics  Prometheus metrics
//	GET /status   gateway.Status as JSON, only for this machine, because it names logs
//
// The server is read-only. To prevent DNS rebinding, it accepts only an IP address or localhost as the Host. The
// Server of NewMetrics is for other machines: it has only /metrics, which names brokers and regions but no log or client.
// Everything in the package is safe for concurrent use.
package gatewayhttp
