# The configuration of sluice-edge: https://github.com/sluice-iot/sluice/blob/main/docs/guides/edge.md
# Apply changes with: systemctl reload sluice-edge

# No client can connect until it is listed here. To keep the password out of this file, set
# password_hash to the output of `sluice-edge password` instead.
#clients:
#  - username: line-1
#    password: replace-this-password
#    devices: ["pump-*"]

# The remaining values are the defaults.
#mqtt:
#  listen: ":1883"

#http:
#  listen: ""            # off; for example ":8080"

#queue:
#  max_size: 1GiB
#  when_full: block      # or drop_oldest
#  commit_delay: 0s      # 100ms reduces flash wear at high rates

#uplink:
#  batch_interval: 5s    # 1m saves bytes on a metered link
#  rate_limit: 0         # bytes per second; 0 is unlimited
