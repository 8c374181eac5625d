package relay

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	thingTopics    = "$aws/things/+/#"
	commandTopics  = "$aws/commands/+/+/#"
	commandRequest = "$aws/commands/+/+/executions/+/request/#"
	plainCommands  = "devices/+/commands/#"
)

// requests are the reserved topics that a device publishes to.
var requests = []string{
	"$aws/things/+/shadow/get", "$aws/things/+/shadow/update", "$aws/things/+/shadow/delete",
	"$aws/things/+/shadow/name/+/get", "$aws/things/+/shadow/name/+/update", "$aws/things/+/shadow/name/+/delete",
	"$aws/things/+/jobs/get", "$aws/things/+/jobs/start-next", "$aws/things/+/jobs/+/get", "$aws/things/+/jobs/+/update",
	"$aws/things/+/jobs/+/+/get", "$aws/things/+/jobs/+/+/update",
	"$aws/things/+/streams/+/describe/+", "$aws/things/+/streams/+/get/+",
	"$aws/things/+/defender/metrics/json", "$aws/things/+/defender/metrics/cbor",
	"$aws/commands/+/+/executions/+/response/json", "$aws/commands/+/+/executions/+/response/cbor",
}

// responses are the topics that a requester receives without a subscription.
var responses = []string{
	"$aws/things/+/jobs/+/+/#", "$aws/things/+/streams/#", "$aws/things/+/defender/#", "$aws/commands/+/+/executions/+/response/#",
}

// IsRequest reports whether a topic is a device's request or report to the cluster.
func IsRequest(topic string) bool { return MatchesAny(requests, topic) }

// IsResponse reports whether a message from the cluster goes to the requester even without a subscription.
func IsResponse(topic string) bool { return MatchesAny(responses, topic) }

// IsCommand reports whether a topic, or a result of Upstream, carries commands that a subscriber consumes.
func IsCommand(topic string) bool { return session.Matches(commandRequest, topic) }

// Device returns the device of a relayed topic, or "". For a filter, it returns + unless the filter names one device.
func Device(topic string) string {
	for _, prefix := range []string{thingTopics, commandTopics, plainCommands} {
		if common := Intersect(topic, prefix); common != "" {
			return strings.Split(common, "/")[strings.Count(prefix[:strings.LastIndex(prefix, "+")], "/")]
		}
	}
	return ""
}

// Upstream returns the filter that the agent needs in the cluster to serve a local filter, or "" if it needs none.
func Upstream(filter string) string {
	return cmp.Or(Intersect(filter, plainCommands), Intersect(filter, thingTopics), Intersect(filter, commandRequest))
}

// MatchesAny reports whether one of the filters matches a topic.
func MatchesAny(filters []string, topic string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return session.Matches(filter, topic) })
}

// Intersect returns the filter for the topics that two valid filters have in common, or "" if there are none.
func Intersect(a, b string) string {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") {
		return ""
	}
	x, y := strings.Split(a, "/"), strings.Split(b, "/")
	for i := range max(len(x), len(y)) {
		switch {
		case i < len(y) && y[i] == "#":
			return strings.Join(x, "/")
		case i < len(x) && x[i] == "#":
			return strings.Join(append(x[:i], y[i:]...), "/")
		case i == len(x) || i == len(y):
			return ""
		case x[i] == "+":
			x[i] = y[i]
		case y[i] != "+" && x[i] != y[i]:
			return ""
		}
	}
	return strings.Join(x, "/")
}
