package kv

import (
	"errors"
	"strings"
	"testing"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

// masterRole is the role of a node that has a slave.
type masterRole struct{ logs.StandaloneRole }

func (masterRole) HasStandbys() bool { return true }

func TestMasterAndSlaveRegionCannotBeAHome(t *testing.T) {
	shared := &service.Shared{Config: &configs.Config{Region: "us-east"}, Role: masterRole{}}
	err := New(Deps{Shared: shared}).checkCreate(t.Context(), Definition{Bucket: "conf", Home: "us-east"})
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "us-east cannot be the home") {
		t.Errorf("got %v", err)
	}
}

type everyLog struct{ logs.Set }

func (everyLog) Find(geo.CommitLog) *logs.Log { return &logs.Log{} }

func TestTeamBucketOfTheSameNameBlocksCreationButNotAMove(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	o := New(Deps{
		Shared: &service.Shared{
			Config: &configs.Config{Region: "us-east"}, Broker: b, Role: logs.StandaloneRole{},
			Workers: everyLog{}, Settings: testkit.FixedSettings{Config: &configs.Config{}}, Membership: testkit.FixedMembership{},
		},
		Definitions: &Definitions{}, ClientStreams: clientStreams{{Region: "ap-south", Streams: []string{"shop/KV_conf"}}},
	})
	_, err = o.CreateBucket(t.Context(), api.CreateBucketRequest{Bucket: "conf", Home: "us-east", DryRun: true}, func(api.Step) {})
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "team shop") {
		t.Errorf("create: got %v, want a refusal that names the team", err)
	}
	if err := o.movable(t.Context(), Definition{Bucket: "conf", Home: "eu-west"}, api.MoveBucketRequest{Bucket: "conf", Home: "us-east", Lost: true}); err != nil {
		t.Errorf("move: %v", err)
	}
}

type clientStreams []api.ClientStreams

func (s clientStreams) Show() []api.ClientStreams { return s }
