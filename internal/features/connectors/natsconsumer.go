package connectors

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// ackWait is how long the server waits before it redelivers, and so how long a failover takes.
const ackWait = 5 * time.Second

// tagPattern matches the end of a consumer's description. Consumers have no metadata before NATS 2.10.
var tagPattern = regexp.MustCompile(` ?\[sluice cluster=(\S*) subject=(\S*)\]$`)

// tagOf returns the cluster that last used a consumer, and the subject filter of its source.
func tagOf(cfg *jetstream.ConsumerConfig) (owner, filter string) {
	if match := tagPattern.FindStringSubmatch(cfg.Description); match != nil {
		return match[1], match[2]
	}
	return "", ""
}

// advancedBeforeRestore reports whether a predecessor of this cluster has set the position of a consumer.
func advancedBeforeRestore(c *jetstream.ConsumerInfo, from *resumption) bool {
	owner, _ := tagOf(&c.Config)
	return from.restored || from.Stream == nil && from.consumedBeforeRestore(owner)
}

// attach creates or adopts the durable consumer, moves it back if it is ahead of the cluster, and reports gaps.
func (r *natsReader) attach(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	var existing *jetstream.ConsumerInfo
	if c, err := r.stream.Consumer(ctx, r.worker.def.group()); err == nil {
		existing = c.CachedInfo()
	} else if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return err
	}
	from, stream := r.worker.resumption(), r.stream.CachedInfo()
	if from.Stream != nil && from.Incarnation != r.incarnation {
		from.Stream = nil
		if existing == nil || from.restored {
			r.worker.lost(fmt.Sprintf("stream %s was replaced, so its unread messages may be lost", stream.Config.Name))
		}
	}
	cfg, changes := consumerConfig(r.worker.def, existing, from.cluster.ID)
	if cfg.HeadersOnly || cfg.DeliverSubject != "" {
		return errors.New("it is a push consumer or delivers only headers: use another group")
	}
	r.gaps = newGapDetector(r.worker.lost, stream, &cfg, existing, from)
	if existing != nil {
		if err := r.rewind(ctx, existing, &cfg, from); err != nil {
			return fmt.Errorf("move it back to the position of the cluster: %w", err)
		}
	}
	var err error
	if r.consumer, err = r.stream.CreateOrUpdateConsumer(ctx, cfg); err != nil {
		return err
	}
	if len(changes) > 0 {
		r.worker.notice(fmt.Sprintf("changed consumer %s: %s", r.worker.def.group(), strings.Join(changes, ", ")))
	}
	info, err := r.consumer.Info(ctx)
	if err != nil {
		return err
	}
	r.begin(info, from.Stream)
	return nil
}

// consumerConfig corrects the settings on which the guarantees depend, and describes the changes to an existing consumer.
func consumerConfig(d *definition, existing *jetstream.ConsumerInfo, cluster string) (cfg jetstream.ConsumerConfig, changes []string) {
	if existing != nil {
		cfg = existing.Config
	} else {
		cfg.Durable = d.group()
		startAt(&cfg, d, nil)
	}
	before := cfg
	_, ownFilter := tagOf(&cfg)
	if d.Subject != "" || d.Group == "" || ownFilter != "" && ownFilter == cfg.FilterSubject {
		cfg.FilterSubject, cfg.FilterSubjects = d.Subject, nil
	}
	cfg.AckPolicy, cfg.AckWait = jetstream.AckExplicitPolicy, ackWait
	cfg.BackOff, cfg.MaxDeliver = nil, -1
	tag := fmt.Sprintf(" [sluice cluster=%s subject=%s]", cluster, d.Subject)
	cfg.Description = strings.TrimSpace(tagPattern.ReplaceAllString(cfg.Description, "") + tag)

	compare := func(name string, was, is any) {
		if existing != nil && fmt.Sprint(was) != fmt.Sprint(is) {
			changes = append(changes, fmt.Sprintf("%s from %v to %v", name, was, is))
		}
	}
	compare("filter", filtersOf(&before), filtersOf(&cfg))
	compare("ack_wait", before.AckWait, cfg.AckWait)
	compare("max_deliver", before.MaxDeliver, cfg.MaxDeliver)
	compare("backoff", before.BackOff, cfg.BackOff)
	return cfg, changes
}

func filtersOf(cfg *jetstream.ConsumerConfig) []string {
	if cfg.FilterSubject != "" {
		return []string{cfg.FilterSubject}
	}
	return slices.Clone(cfg.FilterSubjects)
}

// startAt makes a new consumer begin after a position, or at the start of the source if the position is nil.
func startAt(cfg *jetstream.ConsumerConfig, d *definition, at *streamPosition) {
	cfg.DeliverPolicy, cfg.OptStartSeq, cfg.OptStartTime = jetstream.DeliverAllPolicy, 0, nil
	if at != nil {
		cfg.DeliverPolicy, cfg.OptStartSeq = jetstream.DeliverByStartSequencePolicy, at.Sequence+1
	} else if t := d.start(); !t.IsZero() {
		cfg.DeliverPolicy, cfg.OptStartTime = jetstream.DeliverByStartTimePolicy, &t
	}
}

// rewind replaces a consumer that has acknowledged more than the cluster is known to have. Without a restore, the cause
// is a crash or a rollback of the cluster's disks, which look alike.
func (r *natsReader) rewind(ctx context.Context, c *jetstream.ConsumerInfo, cfg *jetstream.ConsumerConfig, from *resumption) error {
	at, restored := from.Stream, advancedBeforeRestore(c, from)
	switch owner, _ := tagOf(&c.Config); {
	case at != nil && c.Delivered.Stream <= at.Sequence:
		return nil
	case !restored && (at == nil || from.exact || owner == ""): // without an owner, an administrator has positioned it
		return nil
	case r.stream.CachedInfo().Config.Retention != jetstream.LimitsPolicy: // deleting it could delete unread messages
		if restored {
			r.worker.lost(fmt.Sprintf("stream %s removes acknowledged messages, so those read after the backup cannot be read again", c.Stream))
		}
		return nil
	}
	// A stop between the two requests would lose the consumer's settings.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	err := r.optional(ctx, func(ctx context.Context) error { return r.stream.DeleteConsumer(ctx, c.Name) })
	if errors.Is(err, nats.ErrPermissionViolation) && !restored {
		r.worker.notice(fmt.Sprintf("consumer %s is ahead of the checkpoint; moving it back needs the permission to delete it", c.Name))
		return nil
	} else if err != nil {
		return fmt.Errorf("delete consumer: %w", err)
	}
	startAt(cfg, r.worker.def, at)
	_, err = r.stream.CreateOrUpdateConsumer(ctx, *cfg)
	return err
}
