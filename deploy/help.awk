# Prints `make help` from the "target: ## text" lines of the makefiles. A target belongs to the first group that matches its name.

function group(title, pattern) {
	groups++
	titles[groups] = title
	patterns[groups] = pattern
}

function show(target) {
	printf "  %-22s %s\n", target, texts[target]
	shown[target] = 1
}

BEGIN {
	FS = ":.*## "
	everyday = "run up status logs down build check test fmt lint docs-serve clean help"
	group("Local cluster and demos", "^(health|smoke-test|edge-demo)$")
	group("Tests", "^(ci|fuzz|test-.*|release-check)$")
	group("Linters", "^(lint|vet)")
	group("Fault injection and drills", "-drill$|^(faults|fleet|rehearsal)|^(sim|sim-mutations|model|replay|mutations|soak)$")
	group("Benchmarks", "^(bench|tune)")
	group("Packages, releases and the manual", "packages$|^(edge|image|chart|wheel|sbom|scan|reproducible|release|publish|docs|screenshots)$")
	group("Deployment", "^(deploy|destroy|validate-config)$")
	group("Other targets", ".")
}

/^[a-z0-9-]+:.*## / {
	targets[++count] = $1
	texts[$1] = $2
}

END {
	print "Everyday targets:"
	total = split(everyday, names, " ")
	for (i = 1; i <= total; i++)
		show(names[i])
	for (g = 1; g <= groups; g++) {
		heading = "\n" titles[g] ":\n"
		for (i = 1; i <= count; i++) {
			if (targets[i] in shown || targets[i] !~ patterns[g])
				continue
			printf "%s", heading
			heading = ""
			show(targets[i])
		}
	}
}
