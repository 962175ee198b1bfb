package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// kafkaBrokerSettings describe a cluster of one. Its arguments are the addresses for the controller, local clients and
// the simulated network, the address of that network's proxy, and the data directory.
const kafkaBrokerSettings = `
node.id=1
process.roles=controller,broker
controller.listener.names=CONTROLLER
controller.quorum.voters=1@%[1]s
listeners=CONTROLLER://%[1]s,LOCAL://%[2]s,REMOTE://%[3]s
advertised.listeners=LOCAL://%[2]s,REMOTE://%[4]s
listener.security.protocol.map=CONTROLLER:PLAINTEXT,LOCAL:PLAINTEXT,REMOTE:PLAINTEXT
inter.broker.listener.name=LOCAL
log.dirs=%[5]s
auto.create.topics.enable=false
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
# Let the kernel size the socket buffers.
socket.receive.buffer.bytes=-1
socket.send.buffer.bytes=-1
`

// mirrorMakerSettings take the addresses of the two clusters. MirrorMaker runs in the replica's region.
const mirrorMakerSettings = `
clusters=origin,replica
origin.bootstrap.servers=%s
replica.bootstrap.servers=%s
origin->replica.enabled=true
origin->replica.topics=orders.*
# A task for each partition of the two topics.
tasks.max=5

origin.consumer.max.partition.fetch.bytes=16777216
origin.consumer.max.poll.records=5000
origin.consumer.receive.buffer.bytes=-1
replica.producer.batch.size=524288
replica.producer.linger.ms=20
replica.producer.compression.type=lz4
replica.producer.send.buffer.bytes=-1
replica.producer.enable.idempotence=true
replica.producer.max.in.flight.requests.per.connection=5

# No group is translated, so save the work for that.
offset.lag.max=1000000
offset-syncs.topic.location=target
emit.heartbeats.enabled=false
sync.topic.acls.enabled=false

replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
offset.storage.partitions=1
status.storage.replication.factor=1
status.storage.partitions=1
`

// A kafkaBroker is a cluster of one process.
type kafkaBroker struct {
	process *lab.Process
	local   string // the address for its own region
	wan     *wan   // the path from the other region
	data    string
}

// A kafkaPair is one topic of two clusters, between which MirrorMaker replicates.
type kafkaPair struct {
	*system
	client          *javaClient
	origin, replica kafkaBroker
	topic           string
	partitions      int
}

// startKafka starts two clusters and a MirrorMaker for each heap size.
func startKafka(ctx context.Context, s *session) ([]regionPair, error) {
	installed, err := s.installJava(ctx, "kafka")
	if err != nil {
		return nil, err
	}
	var all []regionPair
	for _, java := range installed.with("-Dlog4j2.level=WARN").perHeap() {
		pairs, err := startKafkaPairs(ctx, java)
		if err != nil {
			return nil, err
		}
		all = append(all, pairs...)
	}
	return all, nil
}

// startKafkaPairs returns a topic with one partition and a topic with four, on the same servers.
func startKafkaPairs(ctx context.Context, java javaRuntime) ([]regionPair, error) {
	s := java.session
	origin, err := startKafkaBroker(ctx, java, "origin")
	if err != nil {
		return nil, err
	}
	replica, err := startKafkaBroker(ctx, java, "replica")
	if err != nil {
		return nil, err
	}
	client, err := java.startClient(ctx, "KafkaLoad")
	if err != nil {
		return nil, err
	}

	var topics []*kafkaPair
	for _, partitions := range []int{1, 4} {
		k := &kafkaPair{client: client, origin: origin, replica: replica, topic: fmt.Sprint("orders", partitions), partitions: partitions}
		if _, err := client.call(ctx, "create", origin.local, k.topic, partitions); err != nil {
			return nil, fmt.Errorf("%w\noutput of the broker:\n%s", err, origin.process.ShortOutput())
		}
		topics = append(topics, k)
	}

	// MirrorMaker looks for new topics only every ten minutes, so it starts last.
	file := filepath.Join(s.dir, "mirror"+java.heap+".properties")
	if err := os.WriteFile(file, fmt.Appendf(nil, mirrorMakerSettings, origin.wan.address(), replica.local), 0o644); err != nil {
		return nil, err
	}
	mirror, err := java.startServer(ctx, "mirror", "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "replica")
	if err != nil {
		return nil, err
	}

	shared := s.watch([]*lab.Process{origin.process, replica.process, mirror}, []string{origin.data, replica.data})
	var pairs []regionPair
	for _, k := range topics {
		name := fmt.Sprintf("Kafka, %d partitions", k.partitions)
		if k.partitions == 1 {
			name = strings.TrimSuffix(name, "s")
		}
		k.system = s.addSystem(java.systemName(name), peer, shared)
		k.warmUp = (s.warmUp + 1) / 2 // the two topics warm up the same JVMs
		if err := k.awaitMirror(ctx); err != nil {
			return nil, fmt.Errorf("start MirrorMaker: %w%s", err, shared.lastOutput())
		}
		pairs = append(pairs, k)
	}
	return pairs, shared.awaitIdle(ctx)
}

func startKafkaBroker(ctx context.Context, java javaRuntime, name string) (b kafkaBroker, err error) {
	s := java.session
	var controller, remote string
	if err := sys.ReserveAddresses(&controller, &b.local, &remote); err != nil {
		return b, err
	}
	if b.wan, err = listenWAN(remote); err != nil {
		return b, err
	}
	s.onClose(b.wan.close)

	b.data = filepath.Join(s.dir, name+java.heap, "data")
	file := filepath.Join(s.dir, name+java.heap+".properties")
	settings := fmt.Appendf(nil, kafkaBrokerSettings, controller, b.local, remote, b.wan.address(), b.data)
	if err := os.WriteFile(file, settings, 0o644); err != nil {
		return b, err
	}
	b.process, err = java.startServer(ctx, name, "NewCluster", file)
	return b, err
}

// awaitMirror waits until a first message is replicated.
func (k *kafkaPair) awaitMirror(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	if err := k.publish(ctx, 1); err != nil {
		return err
	}
	return awaitReplica(ctx, k, 1)
}

func (k *kafkaPair) network() *wan { return k.origin.wan }

// producers returns the tuned producer, with which both of geomq's are compared.
func (k *kafkaPair) producers(plain, withIDs workload) []producer {
	return []producer{{k.publish, []workload{plain, withIDs}}}
}

func (k *kafkaPair) publish(ctx context.Context, count int) error {
	// On loopback the CPU is the bottleneck, and on the WAN the bandwidth.
	zstdLevel := 1
	if k.origin.wan.limitsBandwidth() {
		zstdLevel = 3
	}
	k.messages += count
	_, err := k.client.call(ctx, "publish", k.origin.local, k.topic, count, zstdLevel)
	return err
}

func (k *kafkaPair) originCount(ctx context.Context) (int, error) {
	count, err := k.client.call(ctx, "count", k.origin.local, k.topic, k.partitions)
	return int(count), err
}

func (k *kafkaPair) replicaCount(ctx context.Context) (int, error) {
	count, err := k.client.call(ctx, "count", k.replica.local, "origin."+k.topic, k.partitions)
	return int(count), err
}

// suspend holds the responses to MirrorMaker's fetches, because a dedicated MirrorMaker cannot be paused.
func (k *kafkaPair) suspend(context.Context) error {
	k.origin.wan.held.Lock()
	return nil
}

func (k *kafkaPair) resume(context.Context) error {
	k.origin.wan.held.Unlock()
	return nil
}
