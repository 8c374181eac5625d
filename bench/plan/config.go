package plan

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/bench/fleetfile"
	"github.com/sluice-iot/sluice/cluster/meta"
)

// Config is a fleet, and what a cluster for it may be made of.
type Config struct {
	FleetFile string `json:"-" name:"fleet" type:"existingfile" group:"Fleet" placeholder:"FILE" help:"Fleet file of sluice bench load, in place of --devices, --interval, --sensors, --direct, --per-gateway and --tls."`

	Devices    Count `json:"devices" group:"Fleet" placeholder:"1M" help:"Number of devices: 50000, 50k, 1M, 1_000_000."`
	Interval   Span  `json:"interval_seconds" default:"10s" group:"Fleet" help:"Interval between a device's messages."`
	Sensors    int   `json:"sensors" default:"4" group:"Fleet" help:"Readings per message."`
	Retention  Span  `json:"retention_seconds" default:"90d" group:"Fleet" help:"How long readings are kept: 36h, 90d, 6w, 18mo, 1y."`
	Direct     Share `json:"direct_share" default:"5%" group:"Fleet" help:"Share of devices that connect directly; the others use gateways."`
	PerGateway Count `json:"devices_per_gateway" default:"100" group:"Fleet" help:"Devices per gateway."`
	TLS        bool  `json:"tls" name:"tls" group:"Fleet" help:"Devices and gateways connect with TLS."`

	Replicas       int    `json:"replicas" default:"3" group:"Cluster" help:"Replication factor."`
	Zones          int    `json:"zones" default:"3" group:"Cluster" help:"Number of zones, each with the same number of nodes."`
	Shards         int    `json:"shards,omitempty" group:"Cluster" placeholder:"N" help:"Number of shards; default: 16 per node."`
	Store          string `json:"store" default:"embedded" enum:"embedded,postgres,timescaledb" group:"Cluster" help:"Store type: embedded, postgres or timescaledb."`
	LocalRetention Span   `json:"local_retention_seconds,omitempty" group:"Cluster" placeholder:"3d" help:"How long readings stay on the nodes or in the database before they move to a bucket."`
	BatchWindow    *Span  `json:"batch_window_seconds,omitempty" group:"Cluster" placeholder:"15m" help:"store.batch_window of the nodes; default: 15m if that saves database servers, otherwise 0."`
	Outage         Span   `json:"outage_seconds" default:"4h" group:"Cluster" help:"Longest database outage that the logs must buffer."`
	LatencyBudget  Span   `json:"latency_budget_seconds" default:"4ms" group:"Cluster" help:"wal.latency_budget of the nodes."`
	Production     bool   `json:"production,omitempty" group:"Cluster" help:"Add the CPU and memory of rules, a sink, backups and dashboards, as measured by the rehearsal."`
	NodeCores      int    `json:"node_cores_max" default:"16" group:"Cluster" help:"Maximum cores per node."`
	NodeMemory     Bytes  `json:"node_memory_bytes_max" default:"64GiB" group:"Cluster" help:"Maximum memory per node."`
	NodeDisk       Bytes  `json:"node_disk_bytes_max" default:"16TiB" group:"Cluster" help:"Maximum disk size per node."`
	Sample         Count  `json:"sample" default:"10M" group:"Cluster" help:"Maximum number of device ids to sample for the shard distribution."`

	Balancer          string `json:"balancer,omitempty" default:"any" enum:"any,nlb,haproxy" group:"Cluster" help:"Load balancer whose source ports limit the connections of a node: any, nlb or haproxy."`
	BalancerAddresses int    `json:"balancer_addresses,omitempty" group:"Cluster" placeholder:"N" help:"Addresses of the NLB per zone, or source addresses of HAProxy; default: as many as needed."`

	PriceCore      float64 `json:"price_core,omitempty" group:"Prices, in your currency" placeholder:"N" help:"Price per core per month."`
	PriceMemory    float64 `json:"price_memory,omitempty" group:"Prices, in your currency" placeholder:"N" help:"Price per GiB of memory per month."`
	PriceDisk      float64 `json:"price_disk,omitempty" group:"Prices, in your currency" placeholder:"N" help:"Price per GiB of disk per month."`
	PriceBucket    float64 `json:"price_bucket,omitempty" group:"Prices, in your currency" placeholder:"N" help:"Price per GiB of object storage per month."`
	PriceCrossZone float64 `json:"price_cross_zone,omitempty" group:"Prices, in your currency" placeholder:"N" help:"Price per GiB of cross-zone traffic, egress plus ingress."`

	Seed uint64 `json:"-" kong:"-"` // of the ids of devices and nodes

	Fleet  *fleetfile.Fleet `json:"fleet,omitempty" kong:"-"` // Make reads it from FleetFile
	habits habits
}

const (
	devicesMax = 10_000_000_000 // more than 1,024 nodes hold
	sampleMin  = 100_000        // two dozen for each of the most shards
	zonesMax   = 32
	priceMax   = 1e12
	// retentionMax is that of store.retention.
	retentionMax = 36_500 * day * time.Second
)

// Validate reports every problem at once.
func (c Config) Validate() error {
	if c.FleetFile != "" && c.Fleet == nil {
		return nil // Make validates the rest together with the file
	}
	var errs []error
	check := func(ok bool, flag string, value any, use string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("--%s is %v: use %s", flag, value, fmt.Sprintf(use, args...)))
		}
	}
	check(c.Devices >= 1 && c.Devices <= devicesMax, "devices", c.Devices, "1 to %v, or --fleet", Count(devicesMax))
	check(c.Interval >= 0.001 && c.Interval <= 366*day, "interval", c.Interval, "1ms to 1y")
	check(c.Sensors >= 1 && c.Sensors <= sensorsMax, "sensors", c.Sensors, "1 to %d", sensorsMax)
	check(c.Retention >= 3600 && c.Retention <= Span(retentionMax.Seconds()), "retention", c.Retention, "1h to 100y (for unlimited retention, how long the disks should last)")
	check(c.LocalRetention == 0 || c.LocalRetention >= 3600 && c.LocalRetention < c.Retention, "local-retention", c.LocalRetention, "at least 1h, and less than --retention")
	check(c.Direct >= 0 && c.Direct <= 1, "direct", c.Direct, "0%% to 100%%, or 0 to 1")
	check(c.PerGateway >= 1, "per-gateway", c.PerGateway, "at least 1")
	check(c.Replicas >= 1 && c.Replicas <= meta.ReplicasMax, "replicas", c.Replicas, "1 to %d", meta.ReplicasMax)
	check(c.Zones >= 1 && c.Zones <= zonesMax, "zones", c.Zones, "1 to %d", zonesMax)
	check(c.Shards >= 0 && c.Shards <= shardsMax, "shards", c.Shards, "1 to %d", shardsMax)
	check(c.Store == "embedded" || c.database(), "store", c.Store, "embedded, postgres or timescaledb")
	if w := c.BatchWindow; w != nil {
		check(*w == 0 || c.database() && *w >= 1 && *w <= batchWindowMax, "batch-window", *w, "0, or 1s to 1h with a database")
	}
	check(c.Outage >= 0 && c.Outage <= 366*day, "outage", c.Outage, "0 to 1y")
	check(c.LatencyBudget == 0 || c.LatencyBudget >= 0.001 && c.LatencyBudget <= 0.5, "latency-budget", c.LatencyBudget, "1ms to 500ms")
	check(c.BalancerAddresses >= 0, "balancer-addresses", c.BalancerAddresses, "at least 1")
	check(c.BalancerAddresses == 0 || c.Balancer == balancerNLB || c.Balancer == balancerHAProxy, "balancer", c.Balancer, "nlb or haproxy with --balancer-addresses")
	check(c.Balancer != balancerNLB || c.BalancerAddresses <= nlbAddressesMax, "balancer-addresses", c.BalancerAddresses, "1 to %d for an NLB", nlbAddressesMax)
	check(c.NodeCores >= coresMin, "node-cores", c.NodeCores, "at least %d", coresMin)
	check(c.NodeMemory >= gib, "node-memory", c.NodeMemory, "at least 1GiB")
	check(c.NodeDisk >= gib, "node-disk", c.NodeDisk, "at least 1GiB")
	check(c.Sample >= sampleMin, "sample", c.Sample, "at least %v", Count(sampleMin))
	for i, price := range []float64{c.PriceCore, c.PriceMemory, c.PriceDisk, c.PriceCrossZone, c.PriceBucket} {
		check(price >= 0 && price <= priceMax, "price-"+[]string{"core", "memory", "disk", "cross-zone", "bucket"}[i], price, "0 to %g", priceMax)
	}
	return errors.Join(errs...)
}

func (c Config) database() bool { return c.Store == "postgres" || c.Store == storeTimescale }

// messages and readings are those of a second.
func (c Config) messages() float64 { return float64(c.Devices) / float64(c.Interval) }
func (c Config) readings() float64 { return c.messages() * float64(c.Sensors) }

func (c Config) connections() float64 {
	if c.Fleet != nil {
		return c.habits.connections
	}
	direct := math.Round(float64(c.Devices) * float64(c.Direct))
	return direct + math.Ceil((float64(c.Devices)-direct)/float64(c.PerGateway))
}

// zoneSafe reports whether the zone with most replicas of a shard has fewer than half of them.
func (c Config) zoneSafe() bool { return 2*((c.Replicas+c.Zones-1)/c.Zones) < c.Replicas }

// rebuilds reports whether the other zones can take the replicas of a lost one, and still have one each at most.
func (c Config) rebuilds() bool { return c.zoneSafe() && c.Zones > c.Replicas }
