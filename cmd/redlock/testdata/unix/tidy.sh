# This job prints its parent's PID and its own, waits for a terminating signal, and simulates a cleanup. It then prints
# the last signal, the number of signals received, and whether the lock is still held, as in "TERM 1, is held". The
# arguments are the path of redlock and the node list.
for s in TERM INT HUP QUIT; do trap "n=\$((n+1)) by=$s" $s; done

# The pause lets the supervisor finish starting the job. Until then, the supervisor cannot know whether a signal has
# also reached the job, so the job could receive it twice.
sleep 0.3

echo $PPID
echo $$
until [ $n ]; do sleep 0.05; done
sleep 0.5
echo "$by $n, $("$1" inspect a --table --node-timeout 3s --nodes "$2" | grep -o "is held")"
