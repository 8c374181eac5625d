// Package promtest runs a real Prometheus with the rules that are shipped, for tests and drills.
//
// A Server owns one process, one directory and one port on loopback. It scrapes only loopback: a node in a network
// namespace is reached through a relay in this process.
//
// Time can be made to pass faster for the rules. Their file is read and every duration in it divided, so that there is no
// second copy; thresholds stay. What a node takes a second for then looks like half a minute.
//
//	p, err := promtest.Start(promtest.Config{Rules: "deploy/prometheus/rules.yaml", Dir: dir, Speed: promtest.Speed})
//	defer p.Close()
//	err = p.Scrape("127.0.0.1:8080")
//	err = p.Await(ctx, `ALERTS{alertname="SluiceNodeLost", alertstate="firing"}`)
package promtest
