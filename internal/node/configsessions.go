package node

import "time"

// SessionsConfig bounds what one MQTT client may have.
type SessionsConfig struct {
	// Maximum lifetime of a disconnected session and its queue. Durable 3.1.1 sessions always use this value.
	ExpiryMax time.Duration `yaml:"expiry_max" range:"1s to 366d"`
	// Maximum subscriptions.
	SubscriptionsMax int `yaml:"subscriptions_max" range:"1 to 10000"`
	// Maximum unacknowledged QoS 1 and 2 messages. Every replica holds the queue in memory.
	QueueMessagesMax int `yaml:"queue_messages_max" range:"1 to 60000"` // packet ids follow from places in the queue
	// Maximum queue size; at least one payload.
	QueueMiBMax int `yaml:"queue_mib_max" range:"1 to 1024"`
	// Subscribers to many devices may exceed both limits until all queues of their shard have this size. 0 disables it.
	QueueOverflowMiB int `yaml:"queue_overflow_mib" range:"0 to 256"`
}
