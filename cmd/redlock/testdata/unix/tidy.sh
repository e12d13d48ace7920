# A job that tells the process of its shell and its own, and tidies up when it is asked to end.
# Then it tells by which signal, how often it was asked, and whether it has the lock still.
# Its arguments are the program and the nodes.
for s in TERM INT HUP QUIT; do trap "n=\$((n+1)) by=$s" $s; done

# The supervisor learns that the job has begun. Of a signal before that it cannot know whether
# the job has got it too, and so the job may get it twice.
sleep 0.3

echo $PPID
echo $$
until [ $n ]; do sleep 0.05; done
sleep 0.5
echo "$by $n, $("$1" inspect a --table --node-timeout 3s --nodes "$2" | grep -o "is held")"
