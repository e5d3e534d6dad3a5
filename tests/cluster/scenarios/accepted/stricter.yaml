# What admission rejects on purpose, although the API server stores it and etcd starts: by rule, a part of each message.
# The rule's page gives the reasons.
{}
