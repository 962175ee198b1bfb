package memory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys/membudget"
)

func withQueues(queues int) *configs.Config {
	cfg := configs.Defaults()
	return &configs.Config{Region: "a", Broker: cfg.Broker, Link: cfg.Link, Logs: []configs.Log{{Regions: []geo.Region{"a", "b"}, Queues: queues}}}
}

func TestOnlyTheOptionRefusesASmallBudget(t *testing.T) {
	cfg := withQueues(4)
	needed := int64(Needed(cfg))
	amount := fmt.Sprintf("needs %dMiB", needed/mib)
	for _, source := range []membudget.Source{membudget.FromOption, membudget.FromRuntime, membudget.FromCgroup} {
		plan, err := NewPlan(cfg, membudget.Limit{Bytes: needed - 1, Source: source})
		report := fmt.Sprint(err, plan.Problems(cfg, time.Now()))
		if (err != nil) != (source == membudget.FromOption) || !strings.Contains(report, amount) {
			t.Errorf("%s is too low: %s", source, report)
		}
		plan, err = NewPlan(cfg, membudget.Limit{Bytes: needed, Source: source})
		if problems := plan.Problems(cfg, time.Now()); err != nil || len(problems) > 0 {
			t.Errorf("%s suffices: %v, %v", source, err, problems)
		}
		if len(plan.Problems(withQueues(64), time.Now())) != 1 {
			t.Errorf("%s also suffices for more queues", source)
		}
	}
}

func TestDefaultLinkCreditFollowsTheBudget(t *testing.T) {
	for _, c := range []struct{ budget, queues, configured, want int }{
		{0, 64, 16, 16}, {8192, 1, 16, 16}, {512, 4, 16, 4}, {512, 64, 16, 1}, {512, 64, 32, 32},
	} {
		cfg := withQueues(c.queues)
		cfg.Link.Credit = configs.Bytes(c.configured) * mib
		plan, err := NewPlan(cfg, membudget.Limit{Bytes: int64(c.budget) * mib})
		if got := plan.LinkCredit(cfg); err != nil || got != configs.Bytes(c.want)*mib {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}
