package group

import "testing"

func TestRetryReachesOnlyTheConsumerThatFailed(t *testing.T) {
	for _, scope := range []Scope{Once, Everywhere} {
		g := Definition{Name: "BILLING", Scope: scope, Life: 1}
		subject := g.RetryPrefix("ORDERS", "us-east") + "orders.created"
		if retry := g.Retry("ORDERS", "us-east"); !retry.IsRetry() || !retry.Topic.Matches(subject) {
			t.Errorf("%s does not receive %s", retry.Topic, subject)
		}
		if got := g.Retry("ORDERS", "eu-west").Topic.Matches(subject); got != (scope == Once) {
			t.Errorf("scope %s: another region receives the retry: %t", scope, got)
		}
		for _, other := range []Definition{{Name: "SHIPPING", Scope: scope, Life: 1}, {Name: "BILLING", Scope: scope, Life: 3}} {
			if other.Retry("ORDERS", "us-east").Topic.Matches(subject) {
				t.Errorf("%+v receives %s", other, subject)
			}
		}
	}
}
