# AWS by Terraform: docs/getting-started/aws.md.

.PHONY: deploy destroy validate-config test-terraform terraform-drill aws-binary

AWS_ENV    = $(or $(ENV),$(error name an environment of deploy/terraform/environments: make $@ ENV=staging))
# That of the instances, not of this machine.
AWS_ARCH   = $(if $(filter file undefined,$(origin ARCH)),amd64,$(ARCH))
AWS_BINARY = $(or $(BINARY),$(DIST)/sluice-$(AWS_ARCH))
AWS_DEPLOY = BINARY='$(abspath $(AWS_BINARY))' SLUICE='$(abspath $(SLUICE))' deploy/terraform/deploy.sh

deploy: build aws-binary ## create or change an environment on AWS, one node at a time (ENV=staging; YES=1 BINARY=file ARCH=arm64 REPLACE=n1)
	@$(AWS_DEPLOY) apply '$(AWS_ENV)'

destroy: build aws-binary ## destroy an unprotected environment on AWS (ENV=staging)
	@$(AWS_DEPLOY) destroy '$(AWS_ENV)'

validate-config: build ## validate the environments and their node configuration, without AWS (ENV=staging for one)
	@set -e; command -v terraform >/dev/null || PATH=$$(deploy/tools.sh terraform):$$PATH; \
	for env in $(or $(ENV),deploy/terraform/environments/*.tfvars); do $(AWS_DEPLOY) validate "$$env"; done

test-terraform: build ## check formatting, validate and test deploy/terraform against a mock of AWS
	@$(call require,micromamba apt) deploy/test/aws/quick.sh

terraform-drill: build ## deploy, change and destroy each environment on an emulator of AWS, with real nodes; needs root (ENV=staging ONLY=drift,destroy)
	@deploy/test/aws/drill.sh $(or $(ENV),staging production)

aws-binary:
	$(if $(BINARY),,@$(MAKE) --no-print-directory binary ARCH=$(AWS_ARCH))
